/** Works out from a project's pinned dependencies which Python they run on, and what else they need from their time. */
import coerce from "semver/functions/coerce.js";
import lt from "semver/functions/lt.js";

/** The highest version that the project allows, by package. */
export type Pins = ReadonlyMap<string, string>;

export const series = ["3.9", "3.10", "3.11", "3.12", "3.13"];

/**
 * The first release that runs on 3.10, 3.11, 3.12 and 3.13. For a compiled package, that is the first with a wheel.
 * The last three only date the project. 3.11 is the last to have distutils and imp, and 3.12 to have cgi.
 */
const firstReleases: Readonly<Record<string, string>> = {
  "psycopg2|psycopg2-binary": "2.9.1 2.9.5 2.9.9 2.9.10",
  "psycopg|psycopg-binary": "0 3.1.4 3.1.12 3.2.2",
  asyncpg: "0.24 0.27 0.29 0.30",
  pillow: "8.3.2 9.2 10 10.4",
  numpy: "1.21.2 1.23.2 1.26 2.1",
  pandas: "1.3.3 1.5 2.1.1 2.2.3",
  scipy: "1.7.2 1.9.2 1.11.2 1.14.1",
  "scikit-learn": "1.0.2 1.1.3 1.3.1 1.5.2",
  matplotlib: "3.5 3.6 3.7.3 3.9.2",
  lxml: "4.6.3 4.9.1 4.9.3 5.3",
  pyyaml: "6 6 6.0.1 6.0.2",
  cffi: "1.15 1.15.1 1.16 1.17",
  greenlet: "1.1 1.1.3 3 3.1",
  gevent: "21.12 22.10.1 23.7 24.10.1",
  grpcio: "1.41 1.49.1 1.59 1.66.2",
  aiohttp: "3.8 3.8.3 3.9 3.10.5",
  uvloop: "0.16 0.17 0.18 0.21",
  httptools: "0.3 0.5 0.6.1 0.6.2",
  "backports-zoneinfo": "1 1 1 1",
  pydantic: "0 1.10 2.7.4 2.8",
  fastapi: "0 0 0.100 0.112",
  sqlalchemy: "0 0 1.4 2.0.31",
  django: "0 0 4.2 5.1",
  flask: "0 0 2.3 3.0.3",
  gunicorn: "0 0 21 21",
  "certifi|pytz|tzdata": "0 0 2023 2024.7",
};

/** A pin, its first release without the fault, and what it then needs, although it does not say so. */
const undeclaredLimits = [
  ["flask", "2", ["werkzeug<2.1", "jinja2<3.1", "itsdangerous<2.1", "markupsafe<2.1"]],
  ["flask", "2.2.5", ["werkzeug<3"]],
  ["flask-sqlalchemy", "3", ["sqlalchemy<2"]],
  ["pandas", "2.2.2", ["numpy<2"]],
] as const;

const isBelow = (pin: string | undefined, release: string) =>
  pin !== undefined && lt(coerce(pin) ?? "0.0.0", coerce(release) ?? "0.0.0");

/** Reads requirements, one on each line. If a package has a pin for each Python, the highest counts. */
export function pinsOf(requirements: string): Pins {
  const pins = new Map<string, string>();
  for (const line of requirements.toLowerCase().split("\n")) {
    const [, name = "", limits = ""] = /^([\w.-]+)(?:\[.*?\])?([^;]*)/.exec(line) ?? [];
    const [, operator, number = ""] = /(===?|~=|<=?) *(\d+(?:\.\d+){0,2}(?:\.\*)?)/.exec(limits) ?? [];
    if (operator === undefined || /python_(full_)?version *<=? *["']3\.\d\b/.test(line)) continue;
    const key = name.replace(/[_.]/g, "-");
    const pin = highestOf(operator, number);
    if (!isBelow(pin, pins.get(key) ?? "0")) pins.set(key, pin);
  }
  return pins;
}

function highestOf(operator: string, number: string): string {
  if (operator === "~=") return number.replace(/\.\d+$/, ".999");
  if (operator !== "<") return number.replace("*", "999");
  return number.replace(/(\d+?)(\.0)*$/, (_, last) => `${Math.max(0, last - 1)}.999`);
}

/** Returns the newest Python that every pin runs on. Undefined if the default does. */
export function newestPythonFor(pins: Pins): string | undefined {
  const limits = Object.entries(firstReleases).flatMap(([names, releases]) =>
    names.split("|").map((name) => releases.split(" ").findIndex((release) => isBelow(pins.get(name), release))),
  );
  const limit = Math.min(...limits.filter((index) => index >= 0));
  // An old pin beside a new Django must be compiled.
  const lowest = isBelow("5.999", pins.get("django") ?? "0") ? 3 : isBelow("4.999", pins.get("django") ?? "0") ? 1 : 0;
  return series[Math.max(limit, lowest)];
}

/** Returns what pip would otherwise leave out, or take too new. */
export function companionsOf(pins: Pins): string[] {
  const limits = undeclaredLimits.flatMap(([name, fixed, needs]) => (isBelow(pins.get(name), fixed) ? needs : []));
  // Later releases lack pkg_resources, which many packages import without declaring it.
  const setuptools = newestPythonFor(pins) === undefined ? [] : ["setuptools<81"];
  return [...setuptools, ...limits].filter((one) => !pins.has(one.replace(/<.*/, "")));
}
