/**
 * Keeps all windows in step in which one user has opened a project. They tell each other directly what the user does,
 * so it also works offline, and a window that is frozen or killed does not hold up the others.
 */
import type { MutationId, RejectedEdit, RejectedEdits, RowSelection } from '../api.js';
import { Callbacks } from '../callbacks.js';
import type { Clients } from '../core/core-types.js';
import type { WindowChannel } from '../store/plugin-host.js';
import type { LiveStore } from '../store/store.js';
import type { StoredPush } from '../sync/outbox.js';
import type { DraftMessage } from '../drafts/draft.js';
import type { LogRecord } from './contents.js';
import { ASK, DRAFTS, followDrafts } from '../drafts/window-drafts.js';
import { recordMessage, type StoredProject, type ToDeviceWorker } from './device-messages.js';
import { Inbox } from './inbox.js';
import type { ConnectionMessage, SharedConnection } from './shared-connection.js';
import { SharedSelection, type SelectionRevision } from './shared-selection.js';
import { WindowLocks } from './window-locks.js';
import type { Channel, DevicePlatform } from './device-platform.js';

type Keep = (message: ToDeviceWorker) => void;
type RejectedRecord = Extract<LogRecord, { type: 'rejected' | 'dropped' }>;

/** `project`: the id of the sender's project. Without it, the message is for all windows. `client`: the sender's id. */
export type WindowMessage = { project?: string; client?: string } & (
  | { type: 'pushes'; pushes: StoredPush[] }
  /** The mutation was rejected or changed nothing. */
  | { type: 'answered'; id: MutationId; version: number }
  | RejectedRecord
  | { type: 'selection'; selection: SelectionRevision }
  /** The user has deleted the copy on the device. */
  | { type: 'delete copy' }
  | { type: 'connection'; message: ConnectionMessage }
  | { type: 'closed' }
  /** A message of another part of the client. */
  | { type: 'topic'; topic: string; data: unknown }
);

/** Milliseconds that another window gets to send its mutations. Afterwards this one sends them too. */
const TIMEOUT = 5_000;

export class Windows {
  readonly locks: WindowLocks;
  private readonly inbox = new Inbox<WindowMessage>();
  private waiting = false;
  /** Empty until this window has read the project: its messages are then for all windows. */
  private sender: Pick<WindowMessage, 'project' | 'client'> = {};
  private readonly topics = new Callbacks<[topic: string, data: unknown]>();

  constructor(
    private readonly channel: Channel,
    private readonly platform: DevicePlatform,
    private readonly copy: string,
  ) {
    this.locks = new WindowLocks(platform.locks ?? globalThis.navigator?.locks);
    channel.onmessage = ({ data }) => this.inbox.add(data as WindowMessage);
    // The answers arrive while the project is read.
    this.broadcast({ type: 'topic', topic: DRAFTS, data: ASK });
  }

  broadcast(message: WindowMessage): void {
    this.channel.postMessage({ ...message, ...this.sender });
  }

  /**
   * The channel for the parts of a store. `readable` returns `FileScope.readable` of its rows. `keep` sends a message to
   * the worker that stores the project.
   */
  channelFor(
    project: string,
    clients: Clients,
    { steps }: StoredProject,
    readable: () => string | undefined,
    keep: Keep,
  ): WindowChannel {
    return {
      clients,
      copy: this.copy,
      broadcast: (topic, data) => this.broadcast({ type: 'topic', topic, data }),
      listen: (topic, callback) => this.topics.add((name, data) => void (name === topic && callback(data))),
      get steps() {
        return steps?.project === project && steps.readable === readable() ? steps.text : undefined;
      },
      keepSteps: (text) => keep({ type: 'steps', steps: { project, readable: readable(), text } }),
    };
  }

  /** Keeps the store in step with those of the other windows, with which it shares `connection`. `only`: the selection that the page wants. */
  follow(
    store: LiveStore,
    connection: SharedConnection,
    channel: WindowChannel,
    { drafts, selection: storedSelection }: StoredProject,
    only: RowSelection | undefined,
    keep: Keep,
  ): void {
    const { project, outbox } = store;
    const record = (record: LogRecord): void => keep(recordMessage(record));
    this.sender = { project, client: outbox.client };
    const list = this.followRejected(store, record);
    followDrafts(
      store,
      channel,
      drafts.filter((stored) => stored.project === project).map(({ draft }) => draft as DraftMessage),
      (draft) => record({ type: 'draft', project, draft, readable: store.loaded.scope.readable }),
    );
    const selection = new SharedSelection(
      store,
      (selection) => record({ type: 'selection', selection }),
      (selection) => this.broadcast({ type: 'selection', selection }),
    );
    selection.start(storedSelection, only);
    this.inbox.read((message) => {
      // Another project may have got the name by which this one was opened.
      if ((message.project ?? project) !== project) return;
      const { client } = message;
      if (client !== undefined) {
        outbox.know(client);
        this.locks.watch(client, () => connection.windowClosed(client));
      }
      switch (message.type) {
        case 'connection':
          return connection.handle(message.message, client!);
        case 'closed':
          return connection.windowClosed(client!);
        case 'pushes':
          // Stored here too, because the other window may have them only in memory.
          for (const push of store.restore(message.pushes, true)) record({ type: 'push', push });
          break;
        case 'answered':
          store.answeredElsewhere(message.id, message.version);
          break;
        case 'selection':
          selection.receive(message.selection);
          break;
        case 'delete copy':
          keep(message);
          break;
        case 'topic':
          this.topics.emit(message.topic, message.data);
          if (message.data !== ASK) break;
          connection.windowOpened();
          selection.windowOpened();
          this.broadcast({ type: 'pushes', pushes: outbox.stored });
          for (const edit of sharedEdits(store.rejected)) this.broadcast({ type: 'rejected', edit });
          break;
        default:
          list(message);
      }
      this.takeOverLater(store);
    });
    // Their commits may already be in the file that was loaded. Then only the server's answer removes them.
    store.takeOver(outbox.elsewhere);
    // The other windows learn the id of this client before its first edit.
    this.broadcast({ type: 'pushes', pushes: [] });
    store.on('status', () => this.takeOverLater(store));
  }

  close(): void {
    if (this.sender.client !== undefined) this.broadcast({ type: 'closed' });
    this.channel.close();
    this.locks.close();
  }

  /** The window that made a mutation may be gone or frozen. */
  private takeOverLater(store: LiveStore): void {
    if (this.waiting || store.status.connection !== 'online') return;
    const due = store.outbox.elsewhere;
    if (due.length === 0) return;
    this.waiting = true;
    this.platform.timers.after(TIMEOUT, () => {
      this.waiting = false;
      if (store.status.connection === 'online') store.takeOver(due);
      this.takeOverLater(store);
    });
  }

  /** Returns a function that takes over a change of another window. */
  private followRejected(
    { rejected }: LiveStore,
    record: (listed: RejectedRecord) => void,
  ): (listed: RejectedRecord) => void {
    let known = new Set(sharedEdits(rejected).map(({ id }) => id));
    rejected.subscribe(() => {
      const before = known;
      known = new Set(sharedEdits(rejected).map(({ id }) => id));
      const added = sharedEdits(rejected)
        .filter(({ id }) => !before.has(id))
        .map((edit): RejectedRecord => ({ type: 'rejected', edit }));
      const dropped = [...before].filter((id) => !known.has(id)).map((id): RejectedRecord => ({ type: 'dropped', id }));
      for (const listed of [...added, ...dropped]) {
        record(listed);
        this.broadcast(listed);
      }
    });
    return (listed) => {
      // Every window records it, because the logs of closed windows are deleted.
      record(listed);
      const id = listed.type === 'dropped' ? listed.id : listed.edit.id;
      const others = rejected.list.filter((edit) => edit.id !== id);
      if (listed.type === 'dropped') known.delete(id);
      else known.add(id);
      rejected.show(listed.type === 'dropped' ? others : [...others, listed.edit]);
    };
  }
}

/** Each window lists the rejected uploads itself, from the stored assets. */
function sharedEdits({ list }: RejectedEdits): RejectedEdit[] {
  return list.filter(({ upload }) => upload === undefined);
}
