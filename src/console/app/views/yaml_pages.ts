/** The views that need the YAML library. They are loaded together with it. */
export { HistoryTab } from "./app/history_tab.tsx";
export { CreateObject } from "./deploy/create_object.tsx";
export { ObjectView } from "./object.tsx";
