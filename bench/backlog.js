/** The part of backlog.py that runs in each window. */
let isOffline = false;
let edits = 0;

window.WebSocket = class extends WebSocket {
  constructor(url) {
    super(isOffline ? 'ws://127.0.0.1:1' : url);
  }
};

window.disconnect = () => {
  isOffline = true;
  dispatchEvent(new Event('offline'));
};

window.reconnect = () => {
  isOffline = false;
  window.longestPause = 0;
  lastTick = performance.now();
  dispatchEvent(new Event('online'));
};

let lastTick = 0;
const tick = () => {
  window.longestPause = Math.max(window.longestPause, performance.now() - lastTick);
  lastTick = performance.now();
};
setInterval(tick, 16);

window.edit = (kind, count) => {
  for (let n = 0; n < count; n++) {
    const x = ++edits + 0.1;
    if (kind === 'updates') store.set(`node/n${n % 10}`, { x, y: x }, { tag: 'drag' });
    else store.transact((t) => t.insert('node', { id: `new${edits}`, parent: 'n0', name: 'new', x, y: x }));
  }
};

window.sentUntil = async (pending) => {
  while (store.status.pending > pending) await new Promise((resolve) => setTimeout(resolve, 20));
  tick();
};

/** Changes a property that the updates write too, and one that they do not. */
window.keepEditing = () => {
  setInterval(() => store.set('node/n1', { x: Math.random(), name: `edit ${++edits}` }), 100);
};
