/** The way to the server, which the user can cut to try working offline. */
import { createProjects } from 'sharelite';
import { SimulatedNetwork } from 'sharelite/plugin';
import { Cell } from './cell';
import { clientOptions } from './signIn';

export const network = new SimulatedNetwork();
export const { platform } = network;
export const isCut = new Cell(false);
network.subscribe(() => isCut.set(network.conditions.isOffline));

export const projects = createProjects(clientOptions, platform);
