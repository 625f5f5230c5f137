/** Resolves the tags of a Compose project, once for each deploy. See DESIGN.md. */

import { query } from "../../../client/rest/api_connection.ts";
import { abortAfter } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import type { ExactImage } from "../../../wherry_api/deploy/exact_images.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { PulledImage } from "../../../wherry_api/deploy/pulled_image.ts";
import { type Preview, preview } from "../../check/preview.ts";
import { cleanPath } from "../../compose/volumes/identity.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { createObject } from "../../model/api/objects.ts";
import { type Bundle, implicitNamespace } from "../../model/bundle.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { projectOf } from "../../model/objects/workloads.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { listWorkloads } from "../../model/releases/pods.ts";
import { appliedReleases } from "../../model/releases/release.ts";
import { awaitingInspection } from "../../plan/facts/descriptions.ts";
import type { PreviewOptions } from "../../plan/facts/preview_types.ts";
import { pullContainerImages, RegistryError } from "../workloads/pull.ts";
import { architectureProblem, isNewFor, type NodeImage, type TagUse, tagUsesOf } from "./tag_uses.ts";

export interface ImageChange {
  readonly service: string;
  /** The reference in the files. */
  readonly image: string;
  /** Undefined if the service had another reference, or no exact image. */
  readonly current: ExactImage | undefined;
  readonly next: ExactImage;
}

export interface ImageOptions {
  /** Asks the registries for every tag, and throws RegistryError if one gives no image. */
  readonly pulls?: boolean | undefined;
  /** The tag of `deploy --image`. Its registry is asked, because a job may have just pushed it again. */
  readonly named?: string | undefined;
  /** With `pulls`, gets each tag about which no registry was asked. */
  readonly onUnchecked?: ((tag: string) => void) | undefined;
  /** Returns the changes to accept. The other services keep their images. */
  readonly review?: ((changes: readonly ImageChange[]) => Promise<readonly ImageChange[]>) | undefined;
}

interface ResolveOptions extends ImageOptions {
  /** Creates no pod, and so finds only the tags that have moved on the nodes. */
  readonly isDryRun?: boolean | undefined;
}

const lookUpTimeoutMs = 5000;

/** Returns the bundle with its exact images, and the options with what the plan must know about them. */
export async function resolveImages<Options extends PreviewOptions>(
  context: DeployContext,
  bundle: Bundle,
  options: Options,
  request: ResolveOptions = {},
): Promise<{ bundle: Bundle; options: Options; changes: readonly ImageChange[] }> {
  const { uses, objects } = await readUses(context, bundle, options, request);
  const found = new Map<TagUse, NodeImage>();
  for (const [tag, group] of Map.groupBy(uses, ({ image }) => image)) {
    const answers = await askNodes(context, group, objects, request);
    const shouldAsk = request.pulls && !tag.includes("@") && group.some(({ isDeployed }) => isDeployed);
    const isNeverPulled = group.some(({ container }) => container.imagePullPolicy === "Never");
    if (shouldAsk && (isNeverPulled || !answers.some(({ exact }) => exact?.digest))) {
      request.onUnchecked?.(tag);
      const cause = isNeverPulled
        ? "of its pull_policy"
        : `it was built, pushed or loaded. If a registry has it, run this once on its server: docker pull ${tag}`;
      await context.report(noteOf`LocalImage: no registry was asked for a newer ${tag}, because ${cause}`);
    }
    for (const use of group) requireRunnable(bundle, use, answers);
    const answer = answers.find((one) => group.some((use) => isNewFor(use, one)));
    for (const use of group) if (answer !== undefined && isNewFor(use, answer)) found.set(use, answer);
  }
  const isOf =
    ({ container, image }: TagUse) =>
    (change: ImageChange) =>
      change.service === container.name && change.image === image;
  const replacedImages = request.isDryRun ? undefined : await findReplacedImages(context, [...found], objects);
  const proposed: ImageChange[] = [];
  // A scheduled command has the container of its service.
  for (const [use, { exact: next }] of found)
    if (next && !proposed.some(isOf(use))) {
      const { image, current, container } = use;
      const { postgres = current?.postgres } = replacedImages?.[container.name] ?? {};
      proposed.push({ service: container.name, image, current: current && { ...current, postgres }, next });
    }
  const changes = (await request.review?.(proposed)) ?? proposed;
  const accepted = [...found].filter(([use, { exact }]) => exact === undefined || changes.some(isOf(use)));
  const manifests = bundle.manifests.map((manifest): Manifest => {
    const own = uses.filter((use) => use.manifest === manifest);
    const images = new Map(own.map((use) => [use.image, changes.find(isOf(use))?.next ?? use.current]));
    const exactImages = [...images.values()].flatMap((one) => one ?? []);
    return own.length === 0 ? manifest : { ...manifest, exactImages, hasPulledImages: true };
  });
  const imageVolumes = new Map(
    accepted.flatMap(([{ container }, { volumes }]) =>
      volumes ? [[container.name, volumes.map(cleanPath)] as const] : [],
    ),
  );
  // Without an exact image, a node starts whatever its tag refers to.
  const restarted = accepted.flatMap(([use, { exact }]) => (use.isDeployed && !exact ? use.manifest.name : []));
  const mustRecreate = async (one: Manifest) => (await options.mustRecreate?.(one)) || restarted.includes(one.name);
  const withMovedTag = accepted.flatMap(([use]) => (use.isDeployed || use.current ? use.container.name : []));
  const services = bundle.services.map((one) => {
    const postgresImage = accepted.find(([{ container }]) => container.name === one.name)?.[1].postgres;
    return postgresImage ? { ...one, description: { ...one.description, postgresImage } } : one;
  });
  const hasWaited = !request.isDryRun && bundle.manifests.some((one) => awaitingInspection(bundle, one).length > 0);
  return {
    bundle: {
      ...bundle,
      manifests,
      services,
      ...(hasWaited && { hasResolvedImages: true }),
      hasNewImages: accepted.length > 0,
      withMovedTag,
      ...(replacedImages && { replacedImages }),
    },
    options: { ...options, imageVolumes, mustRecreate },
    changes,
  };
}

/**
 * Returns the replaced images of PostgreSQL. A node is asked if a version before 0.6.0 has not recorded the version.
 */
async function findReplacedImages(
  context: DeployContext,
  found: readonly [TagUse, NodeImage][],
  objects: readonly LiveObject[],
): Promise<Bundle["replacedImages"]> {
  let images: Bundle["replacedImages"];
  for (const [{ manifest, container, previous }, { exact }] of found) {
    if (exact?.postgres === undefined || previous === undefined) continue;
    const ask = async () => {
      const containers = [{ ...container, image: previous.image, imagePullPolicy: "Never" }];
      const [result] = await pullContainerImages(
        context,
        { ...manifest, exactImages: [previous] },
        containers,
        objects,
      );
      return typeof result === "object" ? result.images.get(container.name)?.exact?.postgres : undefined;
    };
    const postgres = previous.postgres ?? (await ask().catch(() => undefined));
    images = { ...images, [container.name]: { ...previous, postgres } };
  }
  return images;
}

function requireRunnable({ services }: Bundle, use: TagUse, answers: readonly NodeImage[]): void {
  const platform = services.find(({ name }) => name === use.container.name)?.platform;
  for (const answer of answers.filter((one) => isNewFor(use, one))) {
    const problem = architectureProblem(use, answer, platform);
    if (problem !== undefined) throw new DeployError({ because: problem });
  }
}

/** A preview that shows the tags that the owner has moved. Its digest covers the files, as `deployApp` expects. */
export async function previewWithImages(
  context: DeployContext,
  bundle: Bundle,
  options: PreviewOptions,
): Promise<Preview> {
  const planned = await preview(context, bundle, options);
  if (planned.problems.length > 0) return planned;
  const resolved = await resolveImages(context, bundle, options, { isDryRun: true });
  if (!resolved.bundle.hasNewImages) return planned;
  return { ...(await preview(context, resolved.bundle, resolved.options)), digest: planned.digest };
}

/**
 * A new app has none: its pods pull its images, and the leader adopts those. The exceptions are one that asks the
 * registries, and a service that gets continuous backups if its image turns out to be PostgreSQL.
 */
async function readUses(
  { api }: DeployContext,
  bundle: Bundle,
  { only }: PreviewOptions,
  { pulls, isDryRun }: ResolveOptions,
) {
  const { namespace, project: name } = bundle;
  if (name === undefined) return { uses: [], objects: [] };
  const { objects } = await listWorkloads(api, namespace);
  const releases = await readReleases(api, { type: "compose", namespace, name }).catch(ignoreForbiddenOrNotFound);
  const [current] = appliedReleases(releases ?? []);
  const isNew = current === undefined && !objects.some((one) => projectOf(one) === name);
  const mustLook = (one: Manifest) =>
    bundle.definition?.settings.continuousBackup === "on" && awaitingInspection(bundle, one).length > 0;
  const workloads = bundle.manifests.filter((one) => only?.(one) !== false && (!isNew || pulls || mustLook(one)));
  const missing = isNew && !isDryRun && workloads.some(mustLook) && implicitNamespace(bundle);
  // It may exist. The plan has checked the right to create it.
  if (missing) await createObject(api, missing).catch(() => undefined);
  return { objects, uses: workloads.flatMap((one) => tagUsesOf(one, objects, current?.images ?? [])) };
}

/** Returns the images that the nodes offer for one tag. If there is none, its containers keep theirs. */
async function askNodes(
  context: DeployContext,
  uses: readonly TagUse[],
  objects: readonly LiveObject[],
  { pulls = false, named, isDryRun }: ResolveOptions,
): Promise<NodeImage[]> {
  const use = uses.find(({ running }) => running.length > 0) ?? uses[0];
  if (use === undefined) return [];
  const { image, manifest, container } = use;
  const isKnown = uses.some(({ isDeployed, current }) => isDeployed || current !== undefined);
  const pull = async (imagePullPolicy: string | undefined, mustSucceed = false) => {
    if (isDryRun) return [];
    const containers = [{ ...container, ...(imagePullPolicy && { imagePullPolicy }) }];
    const fail = (cause: string, reason: RegistryError["reason"]) =>
      new RegistryError({ because: cause }, { image, reason });
    const results = await pullContainerImages(
      context,
      { ...manifest, exactImages: [] },
      containers,
      objects,
      true,
    ).catch((error: unknown) => {
      context.signal?.throwIfAborted();
      // A new tag may need a login that this deploy has yet to apply. The plan's own pull reports a failure.
      if (!mustSucceed) return [];
      const reason = error instanceof RegistryError ? error.reason : "unavailable";
      if (reason === "unavailable" && !pulls) return [describeError(error)];
      const names = [...new Set(uses.map((one) => one.container.name))].join(" and ");
      const wayOut = `. To update the other services without asking for this tag, set "pull_policy: never" for ${names}`;
      throw fail(describeError(error) + (reason === "rejected" && isKnown ? wayOut : ""), reason);
    });
    const answers = results.flatMap((result) => {
      const pulled = typeof result === "string" ? undefined : result.images.get(container.name);
      return typeof result === "string" || pulled === undefined ? [] : { ...pulled, node: String(result.node) };
    });
    if (!mustSucceed || answers.some(({ exact }) => exact || !pulls)) return answers;
    const cause = results.find((one) => typeof one === "string") ?? "no server has reported it";
    const text = `${container.name} is not checked for a newer ${image}: ${cause}`;
    if (pulls) throw fail(text, "notAsked");
    await context.report({ type: "note", code: "RegistryNotAsked", text });
    return [];
  };
  const policies = uses.map((one) => one.container.imagePullPolicy);
  const asksRegistry = policies.includes("Always") || ((pulls || image === named) && !policies.includes("Never"));
  if (!isKnown) return pull(asksRegistry ? "Always" : container.imagePullPolicy, pulls && objects.length > 0);
  if (image.includes("@")) return [];
  // Only a node that has the tag can tell that no registry has such an image.
  const mayBeLocal = use.current !== undefined && use.current.digest === undefined;
  if (asksRegistry && !policies.includes("Always") && mayBeLocal && (await pull("Never")).length === 0) return [];
  if (asksRegistry && !isDryRun) {
    const answers = await pull("Always", pulls || uses.some(({ current, running }) => current ?? running[0]));
    // Without a digest, the node has answered with its own tag, which may be older than the app's image.
    return answers.filter(({ exact, isSettled }) => exact?.digest || !isSettled);
  }
  const nodes = [...new Set(uses.flatMap((one) => one.nodes))];
  const lookedUp = nodes.length > 0 ? await lookUp(context, nodes, image) : undefined;
  return (lookedUp ?? (await pull("Never"))).filter(({ isSettled }) => !isSettled);
}

/** Reads the tag on each node that answers. Returns undefined if the caller may not ask nodes. */
async function lookUp({ api, clock }: DeployContext, nodes: readonly string[], name: string) {
  const timeout = abortAfter(clock, lookUpTimeoutMs);
  const results = await Promise.allSettled(
    nodes.map(async (node): Promise<NodeImage[]> => {
      const path = `/api/v1/nodes/${encodeURIComponent(node)}/proxy/wherry/v1/images`;
      const images = await api.json({ method: "GET", path, query: query({ name }) }, timeout.signal);
      return [images].flat().map((one) => ({ ...PulledImage.parse(one), node }));
    }),
  );
  timeout.cancel();
  if (results.some((one) => one.status === "rejected" && isForbidden(one.reason))) return undefined;
  return results.flatMap((one) => (one.status === "fulfilled" ? one.value : []));
}
