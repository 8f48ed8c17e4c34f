/** The part of device.py that runs in each window. */
window.now = () => performance.timeOrigin + performance.now();
window.sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

window.subscribe = () => {
  for (let n = 0; n < 300; n++) store.subscribe(`node/n${n}`, () => {});
};

/** Milliseconds of each edit. Like a user's, they have pauses between them. */
window.edits = async (count) => {
  const measured = [];
  for (let n = 0; n < count; n++) {
    await sleep(n === 0 ? 1000 : 100);
    const start = performance.now();
    store.set('node/n7/y', Math.random());
    measured.push(performance.now() - start);
  }
  return measured;
};

/** Moves a slider 120 times per second. Each value is the time at which it was written. */
window.drag = async (updates) => {
  const draft = store.draft();
  const start = now();
  for (let n = 1; n <= updates; n++) {
    draft.set('node/n7/x', now());
    await sleep(start + (n * 1000) / 120 - now());
  }
  draft.cancel();
};

/** Resolves after the next drag with the age of the value in each frame, in milliseconds. */
window.watch = async () => {
  const ages = [];
  const saved = store.get('node/n7/x');
  for (;;) {
    await new Promise(requestAnimationFrame);
    const shown = store.get('node/n7/x');
    if (shown !== saved) ages.push(now() - shown);
    else if (ages.length > 0) return ages;
  }
};
