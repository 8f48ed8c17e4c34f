/** Entry point `sharelite/plugin`: for code that extends a store, as undo and shared text do. */
export { pluginHost, type PluginHost, type WindowChannel } from './store/plugin-host.js';
export type { AddedMutation, WriteRequest, WriteResult } from './store/writing.js';
export type { Change, Move, Operation, ServerCommit, Writer } from './core/core-types.js';
export { changedPaths } from './paths/build-paths.js';
export { SimulatedNetwork, type NetworkConditions } from './devtools/simulated-network.js';
