/** The views that show YAML. They are loaded together with the YAML serializer. */
// These views share much code with the other pages. Without this import, that code is split off, and compresses worse.
import "./pages.ts";

export { CreateObject } from "./deploy/create_object.tsx";
export { ObjectView } from "./object.tsx";
