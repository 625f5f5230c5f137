/** The editor and the YAML parser are large, so they are loaded only when the user starts editing. */
import { lazyView } from "../lazy.tsx";

const importEditor = () => import("./editor.tsx");

export const Editor = lazyView(async () => (await importEditor()).Editor);

export const parseDraft = async <T>(text: string): Promise<T> => (await importEditor()).parse(text);
