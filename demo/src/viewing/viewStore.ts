/** A read-only adapter that lets the page use a viewer like a store. */
import {
  StoreError,
  type Draft,
  type Presence,
  type Sent,
  type Status,
  type Store,
  type Tree,
  type Unsubscribe,
} from 'sharelite';
import type { Viewer } from 'sharelite/viewer';

// biome-ignore lint/suspicious/noExplicitAny: the adapter passes on any path, as a store without a type does.
export type UntypedStore = Store<any>;

const noPresence: Presence = { set: () => undefined, peers: new Map(), subscribe: () => () => undefined };

export class ViewStore implements UntypedStore {
  readonly presence = noPresence;
  readonly drafts = [];
  readonly rejected: Store['rejected'] = {
    list: [],
    retry: readOnly,
    retryValid: readOnly,
    edit: readOnly,
    drop: readOnly,
    subscribe: () => () => undefined,
  };
  readonly subscribe: UntypedStore['subscribe'];
  constructor(readonly viewer: Viewer) {
    this.subscribe = viewer.subscribe.bind(viewer) as UntypedStore['subscribe'];
  }

  get project(): string {
    return this.viewer.snapshot.project;
  }
  get status(): Store['status'] {
    return this.viewer.status;
  }
  get contract(): Store['contract'] {
    return this.viewer.contract;
  }
  get(path: string): Tree | undefined {
    return this.viewer.get(path);
  }
  query(...args: Parameters<Store['query']>): ReturnType<Store['query']> {
    return this.viewer.query(...args);
  }
  export(): Promise<Uint8Array> {
    return this.viewer.export();
  }
  close(): void {
    this.viewer.close();
  }

  on(event: 'status' | 'rejected' | 'contract' | 'drafts', callback: (argument: never) => void): Unsubscribe {
    if (event === 'rejected' || event === 'drafts') return () => undefined; // nothing is ever edited
    return this.viewer.on(event as 'status', callback as (status: Status) => void);
  }

  onSignal(): Unsubscribe {
    return () => undefined;
  }
  canWrite(): boolean {
    return false;
  }
  select(): Promise<void> {
    return Promise.resolve(); // a viewer reads only the rows that it shows
  }
  transact(): Sent {
    return readOnly();
  }
  set(): Sent {
    return readOnly();
  }
  upsert(): Sent {
    return readOnly();
  }
  call(): Sent {
    return readOnly();
  }
  draft(): Draft {
    return readOnly();
  }
  signal(): void {
    readOnly();
  }
}

function readOnly(): never {
  throw new StoreError('forbidden', 'This is a read-only view.');
}
