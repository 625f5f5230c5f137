/** Runs `wherry setup`: reads the facts, plans, asks, and makes the changes. See DESIGN.md. */
import { describeError } from "../../env/log.ts";
import { addressInHost } from "../../wherry_api/networking/apps_domain.ts";
import { describeOutdated, outdatedDomains } from "../../wherry_api/networking/relay_names.ts";
import type { Cli } from "../cli.ts";
import { saveServerAddresses } from "../client/session.ts";
import { connectOverSsh } from "../commands/cluster/connect.ts";
import { readUserKubeconfig } from "../kubeconfig/connect.ts";
import { readHostFacts } from "./host_facts.ts";
import {
  addPrograms,
  addSwap,
  checkHost,
  installPackage,
  startServer,
  tuneHost,
  uploadPackage,
  waitForServer,
} from "./install.ts";
import { findJoinServer, joinCluster, readClusterFacts } from "./join.ts";
import { findPackage, type Package, readPackage } from "./packages.ts";
import {
  type ClusterFacts,
  type Plan,
  planFirstServer,
  planJoin,
  type Role,
  type SetupRequest,
  withArticle,
} from "./plan.ts";
import { type Answers, confirmPlan } from "./question.ts";
import { enrolRelay, readRelayFacts, requireCommonProtocol, waitForRelay } from "./relay.ts";
import { isRecordedRelay, planRelay } from "./relay_plan.ts";
import { indented, openRootShell, type RootShell } from "./root_shell.ts";
import type { SwapFlags, SwapStep } from "./swap_step.ts";

export interface SetupOptions extends Answers, SwapFlags {
  readonly target: string;
  readonly role?: Role | undefined;
  readonly from?: string | undefined;
  /** The name of the new context. */
  readonly name: string;
  readonly address?: string | undefined;
}

interface Run {
  readonly cli: Cli;
  readonly options: SetupOptions;
  readonly shell: RootShell;
  readonly request: SetupRequest;
}

export async function setUp(cli: Cli, options: SetupOptions): Promise<void> {
  const { target, role, swap, yes } = options;
  const membership = role && { role, cluster: await readClusterFacts((await cli.session()).api) };
  const shell = await openRootShell(cli, target);
  try {
    const host = await readHostFacts(shell, target);
    const request = { target, host, clientVersion: cli.env.version, swap, yes };
    const run = { cli, options, shell, request };
    if (membership === undefined) await setUpFirstServer(run);
    else if (membership.role === "relay") await setUpRelay(run, membership.cluster);
    else await addNode(run, membership.role, membership.cluster);
  } finally {
    await shell.close();
  }
}

async function setUpFirstServer(run: Run): Promise<void> {
  const { cli, options, shell, request } = run;
  const { target, name } = options;
  const { content } = await readUserKubeconfig(cli);
  const isNameTaken = content.clusters.some((cluster) => cluster.name === name);
  const offeredVersion = request.host.node === undefined ? await findOfferedVersion(run) : undefined;
  const confirmed = await confirm(run, planFirstServer({ ...request, offeredVersion }, { name, isNameTaken }));
  if (confirmed === undefined) return;
  await prepareHost(run, confirmed);
  const isNew = has(confirmed, "create");
  if (isNew) await reportHostCheck(run);
  if (isNew || has(confirmed, "start")) {
    await cli.print("Starting the server...");
    await startServer(shell);
  }
  await waitForServer(shell, isNew);
  await connectOverSsh(cli, target, name, shell.run);
  await cli.print(`${target} is ready. In your project's directory, run: wherry deploy --host DOMAIN`);
}

async function addNode(run: Run, role: Exclude<Role, "relay">, cluster: ClusterFacts): Promise<void> {
  const { cli, shell, request } = run;
  const { target } = request;
  const plan = planJoin(request, role, cluster);
  const server = has(plan, "join") ? await findJoinServer(cli, shell, target) : undefined;
  const confirmed = await confirm(run, plan, server);
  if (confirmed === undefined) return;
  await prepareHost(run, confirmed);
  if (server !== undefined) {
    if (role !== "witness" && request.host.node === undefined) await reportHostCheck(run);
    await cli.print("Joining the cluster...");
    await printHostOutput(cli, await joinCluster(cli, shell, { target, role, server }));
  }
  await saveServerAddresses(cli.env, cli.flags);
  await cli.print(`${target} is ${withArticle(role)} of the cluster. To check it, run: wherry member list`);
}

async function setUpRelay(run: Run, cluster: ClusterFacts): Promise<void> {
  const { cli, options, shell, request } = run;
  const facts = await readRelayFacts(cli, request, cluster.version, options.address);
  const previous = facts.info.relay;
  const isRecorded = isRecordedRelay(request, facts.info);
  const offeredVersion = isRecorded ? await findOfferedVersion(run) : undefined;
  const confirmed = await confirm(run, planRelay({ ...request, offeredVersion }, facts));
  if (confirmed === undefined) return;
  await prepareHost(run, confirmed, async (pkg) => {
    if (isRecorded && previous !== undefined) await requireCommonProtocol(cli, shell, pkg, previous);
  });
  if (has(confirmed, "enrol")) {
    await cli.print("Starting the relay...");
    await enrolRelay(cli, shell, request, facts, has(confirmed, "install"));
  }
  await waitForRelay(cli, request, facts);
  await cli.print(`The relay ${facts.address} has a link to the cluster, and its ports 80 and 443 answer.`);
  const domains = [...new Set(facts.info.published.domains.map(({ domain }) => domain))];
  if (domains.length === 0) await cli.print("To publish a site, run: wherry deploy --host DOMAIN --relay");
  const withRecords = domains.filter((domain) => addressInHost(domain) === undefined);
  if (withRecords.length > 0 && facts.ips.some((ip) => !previous?.ips.includes(ip)))
    await cli.print(`Point these domains to ${facts.ips.join(" and ")}: ${withRecords.join(", ")}`);
  for (const one of outdatedDomains(facts.info.published, facts.ips)) await cli.print(describeOutdated(one));
}

async function findOfferedVersion({ cli, options: { from }, request: { host } }: Run): Promise<string | undefined> {
  const { packageKind: kind, architecture } = host;
  if (from === undefined || architecture === undefined) return undefined;
  return (await findPackage(cli, from, { kind, architecture, version: undefined })).version;
}

const printHostOutput = (cli: Cli, output: string) => cli.print(indented(output.split("\n")));

async function reportHostCheck({ cli, shell, request }: Run): Promise<void> {
  await cli.print(`Checking ${request.target}. Any commands below are for that host:`);
  await printHostOutput(cli, await checkHost(shell));
}

interface ConfirmedPlan extends Plan {
  readonly pkg: Package | undefined;
}

const has = ({ steps }: Plan, kind: Plan["steps"][number]["kind"]) => steps.some((step) => step.kind === kind);

/** Finds the plan's package, and asks. Resolves to undefined if the owner declines. */
async function confirm(
  { cli, options, request }: Run,
  plan: Plan,
  joinServer?: string,
): Promise<ConfirmedPlan | undefined> {
  const wanted = plan.steps.find((step) => step.kind === "install")?.wanted;
  const pkg = wanted && (await findPackage(cli, options.from, wanted));
  const server = joinServer ?? (options.role && (await cli.session()).api.server);
  if (await confirmPlan(cli, plan, { request, pkg, server }, options)) return { ...plan, pkg };
  await cli.print("Nothing was changed.");
  return undefined;
}

async function runSwapStep(cli: Cli, shell: RootShell, { isRequired }: SwapStep): Promise<void> {
  await cli.print("Adding swap...");
  try {
    await printHostOutput(cli, await addSwap(shell));
  } catch (error) {
    if (isRequired) throw error;
    await cli.warn(`Warning: ${describeError(error)}\nSetup continues without swap.`);
  }
}

/** Makes the changes that come before a service starts. `checkPackage` can stop them after the upload. */
async function prepareHost(
  { cli, shell }: Run,
  plan: ConfirmedPlan,
  checkPackage?: (pkg: Package) => Promise<void>,
): Promise<void> {
  const { pkg } = plan;
  if (pkg !== undefined) {
    await cli.print(`Copying ${pkg.name}...`);
    await uploadPackage(shell, pkg, await readPackage(cli, pkg));
    await checkPackage?.(pkg);
    await cli.print("Verified its checksum. Installing it...");
    await installPackage(shell, pkg);
  }
  const swapStep = plan.steps.find((step) => step.kind === "addSwap");
  if (swapStep !== undefined) await runSwapStep(cli, shell, swapStep);
  if (has(plan, "addPrograms")) {
    await cli.print("Installing the programs that Wherry uses. This can take a few minutes...");
    await addPrograms(shell);
  }
  if (has(plan, "tune")) {
    await cli.print("Applying the recommended settings...");
    await tuneHost(shell);
  }
}
