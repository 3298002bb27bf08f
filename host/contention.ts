/** The limits of `keys.update` and `streams.update`, which start again when another process has written first. */

/** An update fails when other processes have won every round for this long. */
export const contentionMsMax = 20_000;

/** The longest pause between two rounds. */
export const contentionPauseMsMax = 250;
