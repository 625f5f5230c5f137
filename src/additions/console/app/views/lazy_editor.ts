/** The editor and the YAML parser are large, so they are loaded only when the user starts editing. */
import { lazyView } from "../lazy.tsx";

const editor = () => import("./editor.tsx");

export const Editor = lazyView(async () => (await editor()).Editor);

export const parseDraft = async <T>(text: string): Promise<T> => (await editor()).parse(text);
