/** The orders in which an edit, its undo and a disturbance can meet. After each, the author's network is restored. */
import type { Trial } from './trial.js';

export interface Timing {
  /** Whether the author keeps the project on the device. */
  device?: boolean;
  play(trial: Trial): Promise<void>;
}

async function editOffline(trial: Trial): Promise<void> {
  trial.network.cut();
  await trial.edit();
  trial.undoAndRedo();
  await trial.disturb();
}

async function editAndLoseAnswer(trial: Trial): Promise<void> {
  trial.network.loseAnswers();
  await trial.edit();
  await trial.waitUntilApplied();
  trial.network.cut();
  await trial.disturb();
}

export const TIMINGS: Record<string, Timing> = {
  // The disturbance reaches the server before the edit.
  unsent: { play: editOffline },
  'unsent, page closed': {
    device: true,
    async play(trial) {
      await editOffline(trial);
      await trial.closeWindow();
      await trial.openWindow();
    },
  },
  'unsent, two windows': {
    device: true,
    async play(trial) {
      await trial.openWindow();
      await trial.catchUp();
      trial.network.cut();
      await trial.edit();
      await trial.switchWindow();
      trial.undoAndRedo();
      await trial.disturb();
    },
  },
  overtaken: {
    async play(trial) {
      trial.network.holdPushes();
      await trial.edit(async () => {
        await trial.disturb();
        await trial.catchUp();
      });
      trial.undoAndRedo();
    },
  },
  'overtaken, page closed': {
    device: true,
    async play(trial) {
      trial.network.holdPushes();
      await trial.edit(async () => {
        await trial.disturb();
        await trial.catchUp();
        await trial.closeWindow();
        await trial.openWindow();
      });
      trial.undoAndRedo();
    },
  },
  'overtaken, answer lost': {
    async play(trial) {
      trial.network.holdPushes();
      trial.network.loseAnswers();
      await trial.edit();
      trial.undoAndRedo();
      await trial.disturb();
      trial.network.releasePushes();
      await trial.waitForServer();
      trial.network.cut();
    },
  },

  // The disturbance reaches the server after the edit, and before its undo.
  unanswered: {
    async play(trial) {
      await editAndLoseAnswer(trial);
      trial.undoAndRedo();
    },
  },
  'unanswered, page closed': {
    device: true,
    async play(trial) {
      await editAndLoseAnswer(trial);
      await trial.closeWindow();
      await trial.openWindow();
      trial.undoAndRedo();
    },
  },
  confirmed: {
    async play(trial) {
      await trial.edit();
      await trial.waitUntilApplied();
      await trial.disturb();
      await trial.catchUp();
      trial.undoAndRedo();
    },
  },
};
