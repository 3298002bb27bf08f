/**
 * Internal. A process with this variable does not report a data directory without a volume. `loglog dev` sets it for its
 * nodes. The underscore keeps it apart from the settings, which every release checks for unknown names.
 */
export const disposableVariable = '_LOGLOG_DISPOSABLE';
