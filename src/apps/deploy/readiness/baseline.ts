/** Compares a version of an app with the one that it replaces. See ../trial/DESIGN.md. This module does no I/O. */
import { type DomainCheck, type PortCheck, portProblemText } from "../../../wherry_api/networking/checks.ts";
import type { ObjectRef } from "../manifest.ts";
import { answers, type Baseline, type Release, type StoredTrial } from "../releases/release.ts";
import type { PodPorts, Site } from "./site.ts";

export type Answer = (typeof answers)[number];

export const noBaseline: Baseline = { domains: {}, ports: {} };

/** Bounds the size of a release. */
const maxEntries = 100;

const domainKey = ({ host, path }: DomainCheck) => (host + path).slice(0, 300);
const portKey = ({ kind, name }: Pick<ObjectRef, "kind" | "name">, port: number | "") => `${kind}/${name}:${port}`;
export const isAnswer = (answer: Answer | undefined) => answer === "success" || answer === "other";

function answerOf({ result, cause, status = 0 }: DomainCheck): Answer {
  if (result === "answered") return status >= 200 && status < 300 ? "success" : "other";
  return result === "serverError" ? "error" : cause === "notHttp" ? "notHttp" : "down";
}

/** `earlier` stands in for what cannot be observed now, such as the domain of a stopped service. */
export function baselineOf({ domains, ports }: Site, earlier = noBaseline): Baseline {
  const observed = domains.filter(({ check }) => check.result !== "notChecked" && check.cause !== "noPods");
  // If two checks have the same key, the worse one comes last, and counts.
  const answered = observed
    .map(({ check }) => [domainKey(check), answerOf(check)] as const)
    .sort((a, b) => answers.indexOf(b[1]) - answers.indexOf(a[1]));
  const listening = ports
    .filter(({ isReady }) => isReady)
    .flatMap(({ workload, checks }) =>
      checks.map(({ port, result }) => [portKey(workload, port), result === "open"] as const),
    )
    .sort((a, b) => Number(b[1]) - Number(a[1]));
  const merge = <T>(old: Record<string, T>, entries: readonly (readonly [string, T])[]) =>
    Object.fromEntries([...Object.entries(old), ...entries].slice(-maxEntries));
  const serving = observed
    .flatMap(({ check }) =>
      check.result === "answered" && check.service ? [[check.service.name, answerOf(check)] as const] : [],
    )
    .sort((a, b) => answers.indexOf(a[1]) - answers.indexOf(b[1]));
  const services = merge<Answer>({}, serving);
  return { domains: merge(earlier.domains, answered), services, ports: merge(earlier.ports, listening) };
}

/** For a trial that goes on: adds what works now, and keeps what has worked before. */
export function withImprovements(before: Baseline, now = noBaseline): Baseline {
  const worked = Object.entries(before.domains).filter(([key, one]) => isAnswer(one) || !isAnswer(now.domains[key]));
  const gained = Object.entries(now.domains).filter(([, one]) => isAnswer(one));
  return {
    domains: Object.fromEntries([...gained, ...worked]),
    services: { ...now.services, ...before.services },
    ports: before.ports,
  };
}

export function baselineOfTrial(trial: Pick<StoredTrial, "baseline" | "domains"> | undefined): Baseline {
  const entries = Object.entries(trial?.domains ?? {}).map(([key, had]) => [key, had ? "other" : "down"] as const);
  return trial?.baseline ?? { domains: Object.fromEntries(entries), ports: {} };
}

/** Returns the baseline of the newest release that has served and not failed. */
export const keptBaseline = (releases: readonly Release[]): Baseline | undefined =>
  releases.find(({ outcome, baseline }) => outcome === "deployed" && baseline)?.baseline;

/** Moves the baseline to a copy's domains. `hosts` are pairs of an original host and its replacement. */
export function withHosts(baseline: Baseline, hosts: readonly (readonly [string, string])[]): Baseline {
  const domains = hosts.flatMap(([from, to]) =>
    Object.entries(baseline.domains)
      .filter(([key]) => key.startsWith(`${from}/`))
      .map(([key, answer]) => [to + key.slice(from.length), answer] as const),
  );
  return { ports: baseline.ports, domains: Object.fromEntries(domains) };
}

export type DomainComparison =
  | { readonly verdict: "passes"; readonly note?: string }
  | {
      /** The domain does not work. Before, it did ("worse"), did not ("stillDown"), or was not observed ("new"). */
      readonly verdict: "worse" | "stillDown" | "new";
      readonly message: string;
      /** False if a slow start looks the same: a refused connection, a timeout, 502, 503 or 504. */
      readonly isDefinitive: boolean;
    };

/** After a 2xx, these mean that the page is gone. A check gets 101 only if a plain request has got no response. */
const lostPageStatuses = [101, 400, 404, 410];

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

export const looksLikeSlowStart = ({ status = 0 }: DomainCheck): boolean => [0, 502, 503, 504].includes(status);

export const probeAdvice = ". If that is intended, check another path with --probe, or none with --no-probe";

/** A check with the result "notChecked" passes. `all` are the checks of the whole app. */
export function compareDomain(
  baseline: Baseline,
  check: DomainCheck,
  all: readonly DomainCheck[] = [],
): DomainComparison {
  const { result, reason, status = 0, redirectsTo } = check;
  if (result === "notChecked") return { verdict: "passes" };
  const before = expectedAnswer(baseline, check, all);
  const now = answerOf(check);
  if (now === "notHttp" && before === "notHttp")
    return {
      verdict: "passes",
      note: `not checked, because it is as before: ${reason}. To stop the checks, use --no-probe`,
    };
  const isKnown = domainKey(check) in baseline.domains;
  if (!isKnown && before === "other" && status === 400)
    return { verdict: "passes", note: `${reason}. If the app has a list of allowed hosts, add ${check.host} to it` };
  if (!isKnown && before === "other" && check.isChosenPath && hasNoPage(check))
    return { verdict: "passes", note: `${reason}, so only server errors are noticed on that domain` };
  const isChanged = before === "success" && now === "other";
  if (isAnswer(now) && !(isChanged && hasNoPage(check))) {
    const note = `${reason}${redirectsTo ? ` (a redirect to ${redirectsTo})` : ""}, and served its page before. That is expected if you have added a login`;
    return { verdict: "passes", ...(isChanged && { note }) };
  }
  const verdict = before === undefined ? "new" : before === "down" || before === "error" ? "stillDown" : "worse";
  const isOfRoute = (result === "notServed" && !check.isLoop) || check.cause === "closed" || check.cause === "noPods";
  const needsAdvice = !isOfRoute && (verdict !== "new" || now === "notHttp");
  const advice = needsAdvice ? probeAdvice : "";
  const isDefinitive =
    result === "notServed" ? !check.isBeingReleased : now === "notHttp" || !looksLikeSlowStart(check);
  return {
    verdict,
    message: `${reason}${isChanged && isKnown ? ", but served its page before" : ""}${advice}`,
    isDefinitive,
  };
}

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
  const hadListened = Object.entries(ports).some(([key, had]) => had && key.startsWith(portKey(workload, "")));
  const wanted = hadListened && expected.length === 0 ? checks : checks.filter(({ port }) => expected.includes(port));
  const closed = lost.length > 0 || wanted.some(isOpen) ? lost : wanted.filter((one) => before(one) === undefined);
  const worst = closed.find(({ result }) => result === "loopback") ?? closed[0];
  const message = worst && portProblemText(worst, "it");
  return message ? { message, isLoopback: worst?.result === "loopback", isNew: lost.length === 0 } : undefined;
}
