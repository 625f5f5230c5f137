const circle = "M3 12a9 9 0 1 0 18 0a9 9 0 1 0-18 0";

/** Stroked paths on a 24 by 24 grid. */
const paths = {
  apps: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h6v6h-6z",
  backup: "M3 4h18v5H3zM5 9v11h14V9M10 13h4",
  bad: `${circle}M9 9l6 6M15 9l-6 6`,
  bell: "M4 17h16l-2-3v-4a6 6 0 0 0-12 0v4zM10 21h4",
  boat: "M3 16h18l-3 5H6zM11 16V3l8 10h-8M8 7l-3 6h3z",
  chart: "M4 4v16h16M8 15l4-5 3 3 5-6",
  check: "M5 12l5 5 9-10",
  chevron: "M9 6l6 6-6 6",
  clock: `${circle}M12 7v5l3 2`,
  close: "M6 6l12 12M18 6L6 18",
  copy: "M9 9h11v11H9zM5 15H4V4h11v1",
  data: "M4 6a8 3 0 1 0 16 0a8 3 0 1 0-16 0v12a8 3 0 0 0 16 0V6M4 12a8 3 0 0 0 16 0",
  deploy: "M12 16V4M7 9l5-5 5 5M4 15v5h16v-5",
  directory: "M3 5h7l2 3h9v11H3z",
  download: "M12 4v12M7 11l5 5 5-5M4 20h16",
  edit: "M4 20l1-5L16 4l4 4L9 19zM14 6l4 4",
  external: "M14 4h6v6M20 4l-9 9M18 14v6H4V6h6",
  file: "M6 3h8l5 5v13H6zM14 3v5h5",
  git: "M6 3v13M3.5 18.5a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0M15.5 6a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0M18 8.5c0 5-12 2-12 7",
  globe: `${circle}M3 12h18M12 3c-5 5-5 13 0 18c5-5 5-13 0-18`,
  good: `${circle}M8 12l3 3 5-6`,
  history: "M4 12a8 8 0 1 0 3-6L4 9M4 4v5h5M12 8v4l3 2",
  home: "M4 10l8-7 8 7v10h-5v-6H9v6H4z",
  image: "M12 3l8 4v10l-8 4-8-4V7zM4 7l8 4 8-4M12 11v10",
  info: `${circle}M12 11v5M12 8v.1`,
  key: "M3 16a4 4 0 1 0 8 0a4 4 0 1 0-8 0M10 13l9-9M16 7l3 3",
  lock: "M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4",
  logs: "M4 6h16M4 10h10M4 14h16M4 18h7",
  objects: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  pause: `${circle}M10 9v6M14 9v6`,
  play: "M7 4l13 8-13 8z",
  plus: "M12 5v14M5 12h14",
  restart: "M20 12a8 8 0 1 1-3-6l3 3M20 4v5h-5",
  search: "M4 11a7 7 0 1 0 14 0a7 7 0 1 0-14 0M16 16l5 5",
  server: "M3 4h18v7H3zM3 13h18v7H3zM7 7.5h.1M7 16.5h.1",
  settings: "M4 7h16M4 17h16M9 4v6M15 14v6",
  stop: "M6 6h12v12H6z",
  terminal: "M3 4h18v16H3zM7 9l3 3-3 3M13 15h4",
  trash: "M4 7h16M9 7V4h6v3M6 7l1 14h10l1-14M10 11v6M14 11v6",
  upgrade: `${circle}M12 16V8M8 12l4-4 4 4`,
  upload: "M12 16V4M7 9l5-5 5 5M4 20h16",
  user: "M8 8a4 4 0 1 0 8 0a4 4 0 1 0-8 0M4 21c0-8 16-8 16 0",
  volume: "M3 14l3-9h12l3 9v5H3zM3 14h18M17 16.5h.1",
  warning: "M12 3l10 18H2zM12 10v4M12 17.5v.1",
} as const;

export type IconName = keyof typeof paths;

/** A decorative icon. Screen readers skip it, so put text or an `aria-label` beside it. */
export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}
