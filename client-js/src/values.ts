/** The values that all layers exchange. */

/** A value as SQLite stores it. A bigint only if a number would lose precision. */
export type Value = null | number | bigint | string | Uint8Array;
/**
 * A JSON-like tree: nested objects and arrays with defaults filled in, booleans as booleans and bytes as base64 text.
 * Trees returned by the store are frozen. Items of a list without a key have the row's `_id`.
 */
export type Tree = null | boolean | number | bigint | string | Uint8Array | Tree[] | { [property: string]: Tree };
/** The key of a row: one value for each key column, in the contract's order. */
export type Key = Value[];
export type Json = null | boolean | number | string | Json[] | { [property: string]: Json };
export type WireChange = [string, string, Json[], ...Json[]];
