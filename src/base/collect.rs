//! Collects into a `Vec` with less code. `collect` adds about 100 bytes more to the wasm wherever it is called.

pub(crate) trait CollectVec: Iterator + Sized {
    /// As `collect`, but it reserves no space beforehand.
    fn collect_vec(self) -> Vec<Self::Item> {
        let mut items = Vec::new();
        for item in self {
            items.push(item);
        }
        items
    }
}

impl<I: Iterator> CollectVec for I {}
