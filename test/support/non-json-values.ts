/** Options of `fc.anything` that add objects which do not survive a round trip through JSON. */
export const nonJsonValues = {
  withBoxedValues: true,
  withDate: true,
  withMap: true,
  withNullPrototype: true,
  withSparseArray: true,
  withTypedArray: true,
} as const;
