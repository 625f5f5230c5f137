/** The views that show YAML. They are loaded together with the YAML serializer. */
export { HistoryTab } from "./app/history_tab.tsx";
export { CreateObject } from "./deploy/create_object.tsx";
export { ObjectView } from "./object.tsx";
