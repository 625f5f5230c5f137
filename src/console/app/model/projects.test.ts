import { expect, test } from "bun:test";
import { projectOf } from "../../../health/diagnosis/project_of.ts";
import type { App } from "./apps.ts";
import { projectsOf } from "./projects.ts";

const app = (name: string, labels = {}, rest = {}) =>
  ({ name, namespace: "default", health: "good", labels: {}, metadata: { labels }, ...rest }) as App;
const compose = { "compose.wherry.io/project": "shop" };
const helm = { "app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": "wiki" };
const partOf = { "app.kubernetes.io/part-of": "office" };

test("the project name comes from Compose, Helm, the part-of label or the namespace, in that order", () => {
  const release = { metadata: { labels: partOf, annotations: { "meta.helm.sh/release-name": "blog" } } };
  const apps = [
    app("a", { ...compose, ...helm, ...partOf }),
    app("b", { ...helm, ...partOf }),
    app("c", {}, release),
    app("d", {}, { labels: partOf }),
    app("e", { "app.kubernetes.io/instance": "x", "app.kubernetes.io/part-of": "" }),
  ];
  expect(apps.map(projectOf).map(({ origin, name }) => `${origin} ${name}`)).toEqual([
    "compose shop",
    "helm wiki",
    "helm blog",
    "label office",
    "namespace default",
  ]);
});

test("projects with the same name in two namespaces are separate, and failing apps come first", () => {
  const projects = projectsOf([
    app("alone"),
    app("db", compose),
    app("web", compose, { health: "bad" }),
    app("copy", compose, { namespace: "staging" }),
  ]);
  expect(projects.map(({ key, apps }) => `${key}: ${apps.map(({ name }) => name)}`)).toEqual([
    "default/shop: web,db",
    "default/default: alone",
    "staging/shop: copy",
  ]);
});
