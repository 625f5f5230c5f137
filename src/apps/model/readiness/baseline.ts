/**
 * Compares a version of an app with the one that it replaces. See ../../judge/trial/DESIGN.md. This module does no I/O.
 */
import {
  badRequestText,
  type DomainCheck,
  domainText,
  type PortCheck,
  portProblemText,
} from "../../../wherry_api/networking/checks.ts";
import type { RoutePort } from "../../compose/service/deployed_route.ts";
import type { ObjectRef } from "../objects/manifest.ts";
import { answers, type Baseline, type Release } from "../releases/release.ts";
import type { PodPorts, Site } from "./site.ts";

export type Answer = (typeof answers)[number];

export const noBaseline: Baseline = { domains: {}, ports: {} };

/** Bounds the size of a release. */
const maxEntries = 100;
const maxBackendEntries = 20;

const domainKey = ({ host, path }: DomainCheck) => (host + path).slice(0, 300);
const portKey = ({ kind, name }: Pick<ObjectRef, "kind" | "name">, port: number | "") => `${kind}/${name}:${port}`;
export const isAnswer = (answer: Answer | undefined) => answer === "success" || answer === "other";

function answerOf({ result, cause, status = 0 }: DomainCheck): Answer {
  if (result === "answered") return status >= 200 && status < 300 ? "success" : "other";
  return result === "serverError" ? "error" : cause === "notHttp" ? "notHttp" : "down";
}

/** A version that is stopped or overloaded has not shown what is normal for it. */
const couldNotBeAsked = ({ cause, status }: DomainCheck) =>
  cause === "timeout" || cause === "connectionFailed" || status === 502 || status === 504;

const merge = <T>(old: Record<string, T>, entries: readonly (readonly [string, T])[], max = maxEntries) =>
  Object.fromEntries([...Object.entries(old), ...entries].slice(-max));

/** Records how the checks answered. If two have the same key, the worse one counts. */
function withAnswers(earlier: Baseline["domains"], checks: readonly DomainCheck[], max?: number): Baseline["domains"] {
  const entries = checks
    .filter((check) => check.result !== "notChecked" && check.cause !== "noPods")
    .filter((check) => !(couldNotBeAsked(check) && domainKey(check) in earlier))
    .map((check) => [domainKey(check), answerOf(check)] as const)
    .sort((a, b) => answers.indexOf(b[1]) - answers.indexOf(a[1]));
  return merge(earlier, entries, max);
}

/** `earlier` stands in for what cannot be observed now, such as the domain of a stopped service. */
export function baselineOfChecks(checks: readonly DomainCheck[], earlier = noBaseline): Baseline {
  const direct = checks.filter(({ isIndirect }) => !isIndirect);
  const serving = direct
    .flatMap((check) =>
      check.result === "answered" && check.service ? [[check.service.name, answerOf(check)] as const] : [],
    )
    .sort((a, b) => answers.indexOf(a[1]) - answers.indexOf(b[1]));
  const indirect = Map.groupBy(
    checks.filter(({ isIndirect }) => isIndirect),
    ({ service }) => service?.name ?? "",
  );
  const backends = [...indirect].map(
    ([name, own]) => [name, withAnswers(earlier.backends?.[name] ?? {}, own, maxBackendEntries)] as const,
  );
  return {
    domains: withAnswers(earlier.domains, direct),
    services: merge<Answer>({}, serving),
    backends: merge(earlier.backends ?? {}, backends, maxBackendEntries),
    ports: earlier.ports,
  };
}

export function baselineOf({ domains, backends, ports }: Site, earlier = noBaseline): Baseline {
  const listening = ports
    .filter(({ isReady }) => isReady)
    .flatMap(({ workload, checks }) =>
      checks.map(({ port, result }) => [portKey(workload, port), result === "open"] as const),
    )
    .sort((a, b) => Number(b[1]) - Number(a[1]));
  const checks = [...domains, ...backends].map(({ check }) => check);
  const open = ports.flatMap(({ workload, checks }) =>
    checks
      .flatMap((one) => (one.result === "open" ? [one, ...one.listening] : []))
      .map(({ port }) => portKey(workload, port)),
  );
  const sockets = open.length > 0 ? [...new Set(open)].slice(0, maxEntries) : earlier.sockets;
  return { ...baselineOfChecks(checks, earlier), ports: merge(earlier.ports, listening), sockets };
}

export const hadSocket = ({ sockets = [] }: Baseline, workload: ObjectRef, port: number): boolean =>
  sockets.includes(portKey(workload, port));

/** Whether a service has opened only some of its usual ports so far, as Gitea opens SSH before HTTP. */
export const isStillOpening = (baseline: Baseline, workload: ObjectRef, check: PortCheck): boolean =>
  check.result !== "open" &&
  check.result !== "loopback" &&
  [check, ...check.listening].every(({ port }) => hadSocket(baseline, workload, port));

/** Adds what works now, and keeps what has worked before. */
export function withImprovements(before: Baseline, now = noBaseline): Baseline {
  const improve = (old: Baseline["domains"] = {}, current: Baseline["domains"] = {}) =>
    Object.fromEntries([
      ...Object.entries(current).filter(([, one]) => isAnswer(one)),
      ...Object.entries(old).filter(([key, one]) => isAnswer(one) || !isAnswer(current[key])),
    ]);
  const names = Object.keys({ ...before.backends, ...now.backends });
  return {
    domains: improve(before.domains, now.domains),
    services: { ...now.services, ...before.services },
    backends: Object.fromEntries(names.map((name) => [name, improve(before.backends?.[name], now.backends?.[name])])),
    ports: before.ports,
    sockets: now.sockets ?? before.sockets,
    forbidsLogin: now.forbidsLogin,
  };
}

export function withoutPorts(baseline: Baseline, left: readonly Pick<RoutePort, "workload" | "port">[]): Baseline {
  const keys = left.map(({ workload: name, port = 0 }) => portKey({ kind: "Deployment", name }, port));
  return {
    ...baseline,
    ports: Object.fromEntries(Object.entries(baseline.ports).filter(([key]) => !keys.includes(key))),
  };
}

export const hasListened = ({ ports }: Pick<Baseline, "ports">, workload: ObjectRef): boolean =>
  Object.entries(ports).some(([key, had]) => had && key.startsWith(portKey(workload, "")));

/** Whether a service without a domain has answered HTTP. */
export const hasAnsweredHttp = ({ backends }: Baseline, name: string): boolean =>
  Object.values(backends?.[name] ?? {}).some(isAnswer);

/** Returns the baseline of the newest release that has served and not failed. */
export const keptBaseline = (releases: readonly Release[]): Baseline | undefined =>
  releases.find(({ outcome, baseline }) => outcome === "deployed" && baseline)?.baseline;

/** Moves the baseline to a copy's domains. `hosts` are pairs of an original host and its replacement. */
export function withHosts(baseline: Baseline, hosts: readonly (readonly [string, string])[]): Baseline {
  const move = (domains: Baseline["domains"], pairs: typeof hosts) =>
    Object.fromEntries(
      pairs.flatMap(([from, to]) =>
        Object.entries(domains)
          .filter(([key]) => key.startsWith(`${from}/`))
          .map(([key, answer]) => [to + key.slice(from.length), answer] as const),
      ),
    );
  // The backends of an app without a domain are asked without a host.
  const backends = Object.entries(baseline.backends ?? {}).map(([name, own]) => [
    name,
    move(own, [...hosts, ["", ""]]),
  ]);
  return { ports: baseline.ports, domains: move(baseline.domains, hosts), backends: Object.fromEntries(backends) };
}

export type DomainComparison =
  | { readonly verdict: "passes"; readonly note?: string }
  | {
      /** The domain does not work. Before, it did ("worse"), did not ("stillDown"), or was not observed ("new"). */
      readonly verdict: "worse" | "stillDown" | "new";
      readonly message: string;
      /** The message without advice. */
      readonly brief: string;
      /** False if a slow start looks the same: a refused connection, a timeout, 502, 503 or 504. */
      readonly isDefinitive: boolean;
    };

/** After a 2xx, these mean that the page is gone. A check gets 101 only if a plain request has got no response. */
const lostPageStatuses = [101, 400, 403, 404, 410];

/**
 * A new domain or path must answer if its service or host did. A service that served a page must still serve one on
 * some domain, and a path that the owner has chosen must exist on some domain of the app.
 */
function expectedAnswer(
  { domains, services }: Baseline,
  check: DomainCheck,
  all: readonly DomainCheck[],
): Answer | undefined {
  const known = domains[domainKey(check)];
  if (known !== undefined) return known;
  const ofService = services?.[check.service?.name ?? ""];
  const hasHostAnswered = Object.entries(domains).some(
    ([key, one]) => key.startsWith(`${check.host}/`) && isAnswer(one),
  );
  if (!isAnswer(ofService) && !hasHostAnswered) return undefined;
  const peers = all.filter((one) => check.isChosenPath || one.service?.name === check.service?.name);
  const isLost = [check, ...peers].every((one) => one.result !== "answered" || hasNoPage(one));
  return isLost && (check.isChosenPath || ofService === "success") ? "success" : "other";
}

const hasNoPage = ({ status = 0 }: DomainCheck) => lostPageStatuses.includes(status);

const asksForLogin = ({ status = 0 }: DomainCheck) => status === 401 || (status >= 300 && status < 400);

const looksLikeSlowStart = ({ status = 0 }: DomainCheck): boolean => [0, 502, 503, 504].includes(status);

/** Also a marker in the gate's pod condition, which has no other field for it. */
export const probeAdvice = ". If that is intended, check another path with --probe, or none with --no-probe";

/** For a trial during which the owner cannot change the probe. It is never stored. */
export const withFixedProbe = (baseline: Baseline) => ({ ...baseline, isProbeFixed: true });
const adviceFor = (baseline: Baseline) => ("isProbeFixed" in baseline ? "" : probeAdvice);

/** A check with the result "notChecked" passes. `all` are the checks of the whole app. */
export function compareDomain(
  baseline: Baseline,
  check: DomainCheck,
  all: readonly DomainCheck[] = [],
): DomainComparison {
  const { result, reason, status = 0, redirectsTo } = check;
  if (result === "notChecked") return { verdict: "passes" };
  if (check.isIndirect) return compareBackend(baseline, check);
  const before = expectedAnswer(baseline, check, all);
  const now = answerOf(check);
  if (now === "notHttp" && before === "notHttp")
    return {
      verdict: "passes",
      note: `not checked, because it is as before: ${reason}. To stop the checks, use --no-probe`,
    };
  const isKnown = domainKey(check) in baseline.domains;
  const badRequest = badRequestText(check);
  if (badRequest !== undefined && before !== "success") return { verdict: "passes", note: badRequest };
  if (!isKnown && before === "other" && status === 403)
    return { verdict: "passes", note: `${reason}. If the app has a list of allowed hosts, add ${check.host} to it` };
  if (!isKnown && before === "other" && check.isChosenPath && hasNoPage(check))
    return { verdict: "passes", note: `${reason}, so only server errors are noticed on that domain` };
  const isChanged = before === "success" && now === "other";
  const answer = `${reason}${isChanged && redirectsTo ? ` (a redirect to ${redirectsTo})` : ""}`;
  const isLost = isChanged && (hasNoPage(check) || (baseline.forbidsLogin === true && asksForLogin(check)));
  if (isAnswer(now) && !isLost) {
    const note = `${answer}, and served its page before. That is expected if you have added a login`;
    return { verdict: "passes", ...(isChanged && { note }) };
  }
  const verdict = before === undefined ? "new" : before === "down" || before === "error" ? "stillDown" : "worse";
  const isOfRoute = (result === "notServed" && !check.isLoop) || check.cause === "closed" || check.cause === "noPods";
  // An app may mean to have no page at this path, or to speak another protocol. It never means a 5xx or a timeout.
  const mayBeIntended = now === "notHttp" || (verdict !== "new" && (isLost || check.isLoop === true));
  const needsAdvice = !isOfRoute && mayBeIntended;
  const advice = needsAdvice ? adviceFor(baseline) : "";
  const isDefinitive =
    result === "notServed" ? !check.isBeingReleased : now === "notHttp" || !looksLikeSlowStart(check);
  const brief = `${answer}${isChanged && isKnown ? ", but served its page before" : ""}`;
  return { verdict, message: brief + advice, brief, isDefinitive };
}

/**
 * A service without a domain may not be meant to serve the app's pages, so it is compared only with its own answers. A
 * request that it did not get before must only be answered.
 */
function compareBackend(baseline: Baseline, check: DomainCheck): DomainComparison {
  const { service: { name = "" } = {}, host, path, result, status } = check;
  const before = baseline.backends?.[name]?.[domainKey(check)] ?? (hasAnsweredHttp(baseline, name) ? "other" : "down");
  // `comparePorts` explains a closed port better.
  if (!isAnswer(before) || !reachesPod(check) || check.cause === "connectionFailed") return { verdict: "passes" };
  const own = { ...noBaseline, domains: { [domainKey(check)]: before }, forbidsLogin: baseline.forbidsLogin };
  const comparison = compareDomain(own, { ...check, isIndirect: false });
  if (comparison.verdict === "passes") return { verdict: "passes" };
  const request = `a request for ${host === "" ? path.replace(/\?.*/, "") : domainText(check)}`;
  const what =
    result === "unreachable"
      ? `it does not answer ${request}, and the old version did`
      : `it answers ${request} with ${check.isLoop ? "a redirect loop" : `status ${status}`}, and the old version did not`;
  const advice = comparison.message === comparison.brief ? "" : adviceFor(baseline);
  return { ...comparison, message: what + advice, brief: what };
}

/** A route that is closed or taken says nothing about the pod. */
export const reachesPod = ({ result, cause, isLoop }: DomainCheck): boolean =>
  isLoop === true || (result !== "notServed" && cause !== "closed");

/** A port that accepts no connections, although it should. */
export interface ClosedPort {
  readonly message: string;
  /** True if it listens, but only inside its container. */
  readonly isLoopback: boolean;
  /** True if the baseline does not have the port, so that it may simply be unused. */
  readonly isNew: boolean;
}

/**
 * Every declared port that listened must listen again. Of the new ports in `expected`, one must listen; the others may
 * be for a debugger, or optional.
 */
export function comparePorts(
  { ports }: Baseline,
  { workload, checks, expected = [] }: Pick<PodPorts, "workload" | "checks"> & Partial<Pick<PodPorts, "expected">>,
): ClosedPort | undefined {
  const before = ({ port }: PortCheck) => ports[portKey(workload, port)];
  const isOpen = ({ result }: PortCheck) => result === "open";
  const lost = checks.filter((one) => before(one) === true && !isOpen(one));
  // A service whose port has moved must listen on the new one, even if that is not published.
  const hadListened = hasListened({ ports }, workload);
  const wanted = hadListened && expected.length === 0 ? checks : checks.filter(({ port }) => expected.includes(port));
  const closed = lost.length > 0 || wanted.some(isOpen) ? lost : wanted.filter((one) => before(one) === undefined);
  const worst = closed.find(({ result }) => result === "loopback") ?? closed[0];
  const message = worst && portProblemText(worst, "it");
  return message ? { message, isLoopback: worst?.result === "loopback", isNew: lost.length === 0 } : undefined;
}
