/** The files that a browser loads, by name under /console/: "app.js", "app.css", and chunks that are loaded when a view needs them. */
export type AppFiles = Readonly<Record<string, string>>;

/** The build puts them here; from the sources they are made when somebody asks. */
export const builtApp: AppFiles | undefined = undefined;
