import type { Platform } from '../sync/platform.js';
import type { DeviceWorkerPort } from './device-messages.js';

/** The environment of a store with `device`. */
export interface DevicePlatform extends Platform {
  /** Starts the component that stores the project on the device. Default: a worker. */
  deviceWorker?: () => DeviceWorkerPort;
  /** Connects the windows of the browser. Default: a BroadcastChannel. */
  channel?: (name: string) => Channel;
  /** Detects when another window has closed. Default: `navigator.locks`. */
  locks?: Pick<LockManager, 'request'>;
}

/** The part of a BroadcastChannel that is used. */
export type Channel = Pick<BroadcastChannel, 'postMessage' | 'onmessage' | 'close'>;
