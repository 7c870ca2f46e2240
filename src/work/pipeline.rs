//! Awaits many storage requests at once.

use futures_util::FutureExt;
use futures_util::future::maybe_done;

/// Starts the futures, then awaits them in order, both up to the first error. Storage answers in order, so one future is
/// polled at a time. `try_join_all` would poll several per answer, and start the rest of a long list after a failure.
pub(crate) async fn pipeline<T, E>(
    futures: impl Iterator<Item = impl Future<Output = Result<T, E>>>,
) -> Result<Vec<T>, E> {
    let mut slots = Vec::new();
    for future in futures {
        let mut slot = Box::pin(maybe_done(future));
        // The await below registers the task.
        let _ = slot.as_mut().now_or_never();
        let has_failed = matches!(slot.as_mut().output_mut(), Some(Err(_)));
        slots.push(slot);
        if has_failed {
            break;
        }
    }
    let mut outputs = Vec::with_capacity(slots.len());
    for mut slot in slots {
        slot.as_mut().await;
        outputs.extend(slot.as_mut().take_output().transpose()?);
    }
    Ok(outputs)
}
