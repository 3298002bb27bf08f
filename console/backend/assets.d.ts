/** The bundled page by file name. scripts/build-console.mjs generates this module. */
export declare const assets: ReadonlyMap<string, { readonly type: string; readonly text: string }>;
