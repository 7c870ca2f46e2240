// The service worker's globals, which TypeScript can't declare beside the DOM's.
import { type FromWorker, SITE } from "./messages.js";

export interface Client {
  readonly id: string;
  readonly url: string;
  postMessage(message: unknown): void;
}

export interface WorkerEvent {
  waitUntil(work: Promise<unknown>): void;
}

export interface FetchEvent extends WorkerEvent {
  readonly request: Request;
  readonly clientId: string;
  readonly resultingClientId?: string;
  respondWith(response: Promise<Response>): void;
}

interface Events {
  install: WorkerEvent;
  activate: WorkerEvent;
  fetch: FetchEvent;
  message: WorkerEvent & Pick<MessageEvent, "data" | "ports"> & { source: Client };
}

interface Scope {
  clients: { claim(): Promise<void>; matchAll(): Promise<Client[]>; get(id: string): Promise<Client | undefined> };
  registration: Partial<ServiceWorkerRegistration>;
  skipWaiting(): Promise<void>;
  addEventListener<T extends keyof Events>(type: T, listener: (event: Events[T]) => void): void;
}

export const scope = globalThis as unknown as Scope;

export const tell = (client: Client | undefined, message: FromWorker): void => client?.postMessage({ [SITE]: message });
