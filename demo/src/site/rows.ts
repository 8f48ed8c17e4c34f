/** The types of the contract's rows, which `npm run typecheck` generates, and their paths. */
import type { Project } from '../../types/project';
import { language } from '../language';

export type * from '../../types/project';

declare module 'sharelite' {
  interface Register {
    project: Project;
  }
}

/** A position or size in metres, or a rotation in degrees. Z points up. */
export interface Vector {
  x: number;
  y: number;
  z: number;
}

/** The tables that are lists of rows. */
export type ListName = Exclude<keyof Project, 'site' | '~input'>;
export type RowIn<List extends ListName> = Project[List][number];

/** `route` for `route/r1/points/p7`. */
export const tableOf = (path: string): string => path.split('/')[0]!;

export interface Names {
  name: string;
  chineseName: string;
}

export function nameOf({ name, chineseName }: Names): string {
  return (language.get() === 'zh' && chineseName) || name;
}
