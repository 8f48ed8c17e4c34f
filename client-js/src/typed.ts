/**
 * Types of paths and values in a project, derived from the `Project` type that `sharelite types` generates.
 *
 * Paths are parsed one segment at a time. `K` is the type of the path in a call, such as `todo/${string}/title`.
 */
import type { Tree } from './values.js';

/**
 * Declares the types of an application for all stores and hooks that have no type arguments:
 *
 *     declare module 'sharelite' {
 *       interface Register { project: Project; tag: 'panel' | 'drag' }
 *     }
 */
// biome-ignore lint/suspicious/noEmptyInterface: applications add the members by declaration merging.
export interface Register {}

/** The registered project type. `any` turns off the checks. */
// biome-ignore lint/suspicious/noExplicitAny: only `any` makes an untyped store compatible with every typed one.
export type Registered = Register extends { project: infer P } ? P : any;
/** The tags of the application's mutations. */
export type Tag = Register extends { tag: infer T extends string } ? T : string;

/** A path of the project. If `K` is not one, the paths that continue its valid part, for completion and error messages. */
export type PathOf<P, K extends string> =
  IsUntyped<P, K> extends true ? K : K extends string ? ([At<P, K>] extends [never] ? Next<P, K> : K) : never;
/** What is read at a path. */
export type ValueAt<P, K extends string> = IsUntyped<P, K> extends true ? Tree : At<P, K>;
/** What may be written to a path: objects may be partial. */
export type InputAt<P, K extends string> =
  IsUntyped<P, K> extends true ? Tree : Partly<Exclude<At<InputOf<P>, K>, undefined>>;
/** What may be merged into the row at a path. */
export type RowInputAt<P, K extends string> =
  IsUntyped<P, K> extends true ? { [property: string]: Tree } : Exclude<InputAt<P, K>, Scalar | readonly unknown[]>;
/** What may be inserted into a list. */
export type ItemAt<P, K extends string> =
  IsUntyped<P, K> extends true
    ? { [property: string]: Tree }
    : NonNullable<At<InputOf<P>, K>> extends readonly (infer Item)[]
      ? Item
      : never;

/** What a hook returns for a path: a type that the caller names, or the one of the project. */
export type Shown<T, P, K extends string, Untyped = Tree> = [T] extends [never]
  ? IsUntyped<P, K> extends true
    ? Untyped
    : Exclude<At<P, K>, undefined>
  : T;
/** The items of the list at a path. */
export type ShownItem<T, P, K extends string> = [T] extends [never]
  ? IsUntyped<P, K> extends true
    ? { [property: string]: Tree }
    : At<P, K> extends readonly (infer Item)[]
      ? Item
      : never
  : T;
/** Like `Shown`, for inputs: while the user types a number or a choice, it is the text as typed. */
export type Entered<T, P, K extends string> = [T] extends [never]
  ? Shown<T, P, K> | (Shown<T, P, K> extends infer V ? (V extends number | bigint | string ? string : never) : never)
  : T;

/** The name of a table, that of a nested list with a dot: `route.points`. If `N` is not one, the valid names. */
export type TableOf<P, N extends string> =
  IsUntyped<P, N> extends true ? N : [RowAt<P, N>] extends [never] ? Names<P> : N;
/** A row of a table without its nested lists. */
export type RowOf<P, N extends string> =
  IsUntyped<P, N> extends true ? { [property: string]: Tree } : WithoutLists<RowAt<P, N>>;

/** The rows to load, by table. The name of a nested list has a dot: `route.points`. */
export type RowSelection<P = Registered> = 0 extends 1 & P
  ? { readonly [table: string]: RowCondition }
  : { readonly [N in Names<P>]?: RowCondition<keyof RowAt<P, N> & string> } & {
      readonly [list: `${string}.${string}`]: RowCondition;
    };
/** All rows, none, those that meet all conditions of an object, or those that meet any object of a list. */
export type RowCondition<Name extends string = string> = boolean | Conditions<Name> | readonly Conditions<Name>[];
/**
 * A constant, any constant of a list, or an inclusive range. `$user` is the user's name. `$readable`: the property refers
 * to a row that the store holds.
 */
export type ValueCondition = Constant | readonly Constant[] | { min?: string | number; max?: string | number };

type Constant = string | number | boolean | null;
type Conditions<Name extends string> = { readonly [Property in Name | `${Name}.${string}`]?: ValueCondition };

/** Whether nothing is known about the project or the path. */
type IsUntyped<P, K extends string> = 0 extends 1 & P ? true : string extends K ? true : false;

type InputOf<P> = P extends { '~input'?: infer Input extends object } ? Input : P;

type Scalar = string | number | bigint | boolean | null | undefined | Uint8Array;

/** The type at a path; never if there is none. */
type At<T, K extends string> = T extends readonly (infer Item extends object)[]
  ? K extends `${string}/${infer Rest}`
    ? At<Item, Rest>
    : Item
  : T extends Scalar | readonly unknown[]
    ? never
    : K extends `${infer Name}/${infer Rest}`
      ? Name extends keyof T
        ? At<T[Name], Rest>
        : never
      : K extends keyof T
        ? T[K]
        : never;

type Next<T, K extends string, Before extends string = ''> = T extends readonly (infer Item extends object)[]
  ? K extends `${infer Key}/${infer Rest}`
    ? Next<Item, Rest, `${Before}${Key}/`>
    : `${Before}${string}`
  : T extends Scalar | readonly unknown[]
    ? never
    : K extends `${infer Name}/${infer Rest}`
      ? Name extends keyof T
        ? Next<T[Name], Rest, `${Before}${Name}/`>
        : `${Before}${Names<T>}`
      : `${Before}${Names<T>}`;

/** The type of a table's rows; never if there is no such table. Only at the top, a table may be a singleton. */
type RowAt<T, N extends string, Top = true> = T extends readonly (infer Item extends object)[]
  ? RowAt<Item, N, false>
  : N extends `${infer Name}.${infer Rest}`
    ? Name extends keyof T
      ? RowAt<T[Name], Rest, false>
      : never
    : N extends keyof T
      ? T[N] extends readonly (infer Item extends object)[]
        ? Item
        : Top extends true
          ? T[N]
          : never
      : never;

type WithoutLists<T> = { [Name in keyof T]: T[Name] extends readonly object[] ? T[Name] | undefined : T[Name] };

/** The names of the properties or tables. */
export type Names<T> = Exclude<keyof T & string, '~input'>;

type Partly<T> = T extends Scalar | readonly unknown[] ? T : { [Name in keyof T]?: Partly<T[Name]> };
