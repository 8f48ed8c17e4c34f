/** The script of the worker that stores projects on this device. */
import { databaseFiles, privateFiles } from '../device/device-files.js';
import { DeviceStore } from '../device/device-store.js';
import type { FromDeviceWorker, ToDeviceWorker } from '../device/device-messages.js';
import { randomHex, timers } from '../sync/platform.js';

/** The parts of the worker's global scope that are used. TypeScript's DOM library does not declare them. */
interface Scope {
  onmessage: ((event: { data: ToDeviceWorker }) => void) | null;
  postMessage(message: FromDeviceWorker, transfer: Transferable[]): void;
  close(): void;
}
const scope = globalThis as unknown as Scope;

// Private windows of Firefox and Safari refuse the file system. Their databases end with the session.
const isPrivate = navigator.storage !== undefined;
const deviceStore = new DeviceStore(
  {
    backends: [
      { storage: 'device', open: privateFiles },
      { storage: isPrivate ? 'session' : 'device', open: databaseFiles },
    ],
    locks: navigator.locks,
    timers,
    randomHex,
  },
  (message, transfer = []) => scope.postMessage(message, transfer),
);
scope.onmessage = ({ data }) => {
  deviceStore.receive(data);
  if (data.type === 'close') void deviceStore.idle.then(() => scope.close());
};
