// Joins two people's edits of one object, field by field.

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}

/** Compares JSON values. The order of an object's keys does not count. */
export function isSame(one: unknown, other: unknown): boolean {
  if (!isRecord(one) || !isRecord(other)) return one === other;
  const [ones, others] = [new Map(Object.entries(one)), new Map(Object.entries(other))];
  return [...ones.keys(), ...others.keys()].every((key) => isSame(ones.get(key), others.get(key)));
}

/** The names of the fields in which two objects differ. */
export function changedFields<T extends object>(old: T, now: T): (keyof T & string)[] {
  const names = Object.keys({ ...old, ...now }) as (keyof T & string)[];
  return names.filter((name) => !isSame(old[name], now[name]));
}

function isTags(value: unknown): value is Record<string, string> {
  if (!isRecord(value) || Array.isArray(value)) return false;
  return Object.values(value).every((one) => typeof one === 'string');
}

export interface Merged<T> {
  value: T;
  /** The fields that both have changed, each in another way. They hold my value. */
  clashes: string[];
}

/** Tags are merged one by one. Any other field, like a list or a location, is taken whole. */
export function merge<T extends object>(base: T, mine: T, theirs: T): Merged<T> {
  const fields = (object: T) => new Map<string, unknown>(Object.entries(object));
  const [olds, mines, merged] = [fields(base), fields(mine), fields(theirs)];
  const clashes: string[] = [];
  for (const name of new Set([...olds.keys(), ...mines.keys()])) {
    const [old, my, their] = [olds.get(name), mines.get(name), merged.get(name)];
    if (isSame(old, my) || isSame(my, their)) continue;
    const tags = isTags(old) && isTags(my) && isTags(their) ? merge(old, my, their) : undefined;
    if (tags ? tags.clashes.length > 0 : !isSame(old, their)) clashes.push(name);
    if (my === undefined) merged.delete(name);
    else merged.set(name, tags?.value ?? my);
  }
  return { value: Object.fromEntries(merged) as T, clashes };
}
