/** The console's static files, by name under /console/: "app.js", "app.css", and the chunks that load on demand. */
export type AppFiles = Readonly<Record<string, string>>;

/**
 * The bundled files. In a release build, the build script replaces this `undefined` with their contents. When Wherry
 * runs from source, the value stays undefined, and the files are bundled on the first request.
 */
export const builtApp: AppFiles | undefined = undefined;
