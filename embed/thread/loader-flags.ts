/** The flags of Node.js that a node's worker thread inherits. */

const loaderFlags: ReadonlySet<string> = new Set([
  '-r',
  '--require',
  '--loader',
  '--experimental-loader',
]);

const plugAndPlayFile = /(^|[\\/])\.pnp\.(cjs|loader\.mjs)$/;

/**
 * Selects the flags that load Yarn's Plug'n'Play, without which the thread could not read this package from its zip
 * archive. `yarn node` passes them in NODE_OPTIONS, which every thread inherits.
 */
export function plugAndPlayFlags(execArgv: readonly string[]): string[] {
  return execArgv.flatMap((argument, i) => {
    const [, flag = argument, value = execArgv[i + 1] ?? ''] =
      /^(--[\w-]+)=(.*)$/.exec(argument) ?? [];
    return loaderFlags.has(flag) && plugAndPlayFile.test(value) ? [flag, value] : [];
  });
}

/** Removes the preloads from a value of NODE_OPTIONS, except that of Plug'n'Play. */
export function withoutPreloads(nodeOptions: string): string {
  const preload = /(?<=^| )(?:-r|--require|--import)(?:=| +)((?:"(?:\\.|[^"\\])*"|[^ "])+)/g;
  return nodeOptions.replace(preload, (flag, file: string) =>
    plugAndPlayFile.test(file.replaceAll('"', '')) ? flag : '',
  );
}
