import { useLayoutEffect, useState } from "preact/hooks";
import { ActionButton, Badge } from "../controls.js";
import { bytes, errorText, number } from "../format.js";

const READ_EVERY = 5_000;

/** Missing on plain http, and incomplete in some browsers. */
const manager = (): Partial<StorageManager> => navigator.storage ?? {};

export function Storage() {
  const [state, setState] = useState<StorageEstimate & { isPersistent?: boolean | undefined; error?: string }>();
  async function read() {
    try {
      setState({ ...await manager().estimate?.(), isPersistent: await manager().persisted?.() });
    } catch (error) {
      setState({ error: errorText(error) });
    }
  }
  useLayoutEffect(() => {
    void read();
    const timer = setInterval(read, READ_EVERY);
    return () => clearInterval(timer);
  }, []);

  async function persist() {
    const isGranted = await navigator.storage.persist();
    await read();
    return isGranted ? "The browser granted persistence." : "The browser denied persistence.";
  }

  const { usage = 0, quota, isPersistent, error } = state ?? {};
  return (
    <div class="card storage">
      <h2>Storage</h2>
      <p class="note">The browser’s estimate for the whole origin.</p>
      {quota ? (
        <>
          <p><strong>{bytes(usage)}</strong> of {bytes(quota)} used ({number(100 * usage / quota)}%)</p>
          <meter aria-label="Storage used" value={usage / quota} high={0.8} />
        </>
      ) : state && <p>{error ?? "The browser gives no estimate to this page."}</p>}
      {isPersistent === true && <p><Badge tone="good">Persistent</Badge>: the browser keeps the data until the user clears it.</p>}
      {isPersistent === false && <p><Badge tone="warn">Best effort</Badge>: the browser may evict the data when space runs low.</p>}
      {manager().persist && (
        <ActionButton label="Request persistence" question="Request persistent storage?" whyNot={isPersistent && "The storage is persistent already."} run={persist}
          consequence="This applies to all data of this origin. The browser may ask you, or decide on its own." />
      )}
    </div>
  );
}
