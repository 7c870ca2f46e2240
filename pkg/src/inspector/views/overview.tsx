import { useInspection } from "../context.js";
import { Badge } from "../controls.js";
import { Drops } from "../drops.js";
import { age, duration, number } from "../format.js";
import { sum, type Totals } from "../peers.js";
import { Plot } from "../plot.js";
import { print } from "../print.js";
import { DroppedCard } from "./dropped.js";
import { Storage } from "./storage.js";

const RATES: [keyof Totals, string][] = [["enqueued", "Enqueued"], ["received", "Received"], ["transmitted", "Transmitted"], ["rollbacks", "Rollbacks"]];
const BREAKER_TONES = { disarmed: "good", armed: "warn", triggered: "bad" } as const;

export function Overview() {
  const { monitor, stats, queues } = useInspection();
  const dependents = queues.flatMap(({ name }) => [...monitor.holds.in(name).values()].filter(Boolean));
  const failed = stats.failed + dependents.length;
  const figures = {
    "Queued": Math.max(0, sum(queues.map((queue) => queue.ready)) - failed),
    "Retained": sum(queues.map((queue) => queue.retained)),
    "Endpoints": sum(Object.values(stats.openConversations)),
    "Delayed, built-in store": stats.delayed,
    "To transmit": stats.transmissionQueued,
    "Failed or on hold": failed,
  };
  return (
    <div class="overview">
      <dl class="figures">
        {Object.entries(figures).map(([label, count]) => (
          <div><dt>{label}</dt><dd class={label === "Failed or on hold" && count > 0 ? "bad" : undefined}>{number(count)}</dd></div>
        ))}
      </dl>
      <Drops />
      <DroppedCard />
      <Throughput />
      <Latency />
      <Breakers />
      <Storage />
    </div>
  );
}

function Throughput() {
  const { samples } = useInspection().monitor;
  const series = RATES.map(([name, label]) => ({
    label,
    total: number(samples.at(-1)?.totals[name] ?? 0),
    values: samples.slice(1).map((sample, index) => {
      const before = samples[index] ?? sample;
      return Math.max(0, 1000 * (sample.totals[name] - before.totals[name]) / (sample.at - before.at));
    }),
  }));
  return (
    <Plot title="Throughput" caption="All tabs and workers together, since the inspector opened." times={samples.slice(1).map(({ at }) => at)}
      series={series} minimumTop={4} format={(rate) => `${number(rate < 10 ? rate : Math.round(rate))}/s`} />
  );
}

function Latency() {
  const { samples } = useInspection().monitor;
  const series = [
    { label: "For a reader", values: samples.map((sample) => sample.readyWait) },
    { label: "For transmission", values: samples.map((sample) => sample.transmissionWait) },
  ];
  const format = (ms: number) => (ms < 1000 ? `${number(ms)}ms` : ms < 60_000 ? `${number(ms / 1000)}s` : duration(ms));
  return (
    <Plot title="Longest wait" caption="How long the oldest message has been waiting." times={samples.map(({ at }) => at)}
      series={series} minimumTop={100} format={format} />
  );
}

function Breakers() {
  const { monitor: { peers, lastCritical }, context: own } = useInspection();
  // Brokers in one context share their breakers.
  const contexts = new Map(peers.open().map((report) => [report.context, report]));
  const ownFirst = [...contexts.values()].sort((one, other) => Number(other.context === own) - Number(one.context === own));
  return (
    <div class="card">
      <h2>Circuit breakers</h2>
      <p class="note">Armed: delayed delivery is failing there. Triggered: it has failed for too long.</p>
      <table aria-label="Circuit breakers">
        <thead><tr><th>Tab or worker</th><th>Store</th><th>Fetch</th><th>Dispatch</th></tr></thead>
        <tbody>
          {ownFirst.map(({ context, path, stats: { breakers } }) => (
            <tr key={context}>
              <th scope="row">{context === own ? "This tab" : path}</th>
              {[breakers.store, breakers.fetch, breakers.dispatch].map((state) => <td><Badge tone={BREAKER_TONES[state]}>{state}</Badge></td>)}
            </tr>
          ))}
        </tbody>
      </table>
      {lastCritical && <p class="banner">Critical error in {lastCritical.source}, {age(lastCritical.at)} ago: {print(lastCritical.error, 500)}</p>}
    </div>
  );
}
