export { Badge, type Tone } from "./badge.tsx";
export { confirmAction } from "./confirm_action.tsx";
export { Empty } from "./empty.tsx";
export { Field } from "./field.tsx";
export { Icon } from "./icon.tsx";
export { Notice } from "./notice.tsx";
export { PageHeader } from "./page_header.tsx";
export { Tabs } from "./tabs.tsx";
export { useAction } from "./use_action.ts";
