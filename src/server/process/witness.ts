/** `wherry witness`: runs a member that votes but stores no cluster data (store/witness/witness.ts). */

import { readFileSync } from "node:fs";
import { parse as parseYaml } from "yaml";
import { BaseJoinResponse, type JoiningMember } from "../../api/cluster_service.ts";
import { loadPeerIdentity } from "../../api/credentials.ts";
import { protectExistingEntries, UnusableDirectory } from "../../cluster/installation/data_directory.ts";
import { type Settings, witnessService } from "../../cluster/installation/service.ts";
import { installationOfProcess } from "../../cluster/upgrade/real/this_process.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { realEnv } from "../../env/real/env.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { releaseMemoryWhenIdle } from "../../env/real/host/idle_memory.ts";
import { keepDaemonsResident } from "../../env/real/host/resident_daemons.ts";
import type { AssignedMembership } from "../../store/cluster.ts";
import { containsWitness, startWitness, type Witness, WitnessRemoved } from "../../store/witness/witness.ts";
import { assertNotAgentDirectory } from "../agent/agent_files.ts";
import { ConfigError, givenSettings, serverHelp } from "../config/settings.ts";
import { upgradeBlockedReason } from "../config/upgrade_flags.ts";
import { readWitnessConfig, type WitnessConfig, witnessCommand } from "../config/witness_config.ts";
import { linkWithFallbackAddresses } from "../members/fallback_addresses.ts";
import { JoinError, membershipOf, requestJoin } from "../members/join.ts";
import { errorIfHostIsClone, untilRemoved, witnessRemovedError } from "../members/removal.ts";
import { checkTokenAfterJoin, saveCaHash } from "../members/token_flag.ts";
import { serveWitnessCall } from "../rpc/witness_link.ts";
import { DataDirectoryInUse, hostAddress, hostName, lockDataDirectory, resolvePath, waitForAddress } from "./host.ts";
import { recordStart } from "./installation.ts";
import { keptNodeName } from "./node_name.ts";
import { type NodeSetup, readNodeSetup } from "./node_setup.ts";

/** Runs a witness until SIGTERM or SIGINT. Returns the exit code, which has the same meaning as for `wherry up`. */
export async function runWitness(argv: readonly string[], version: string): Promise<number> {
  const print = (line: string) => void process.stderr.write(`${line}\n`);
  if (argv.includes("--help") || argv.includes("-h")) {
    process.stdout.write(serverHelp(witnessCommand, process.stdout.columns));
    return 0;
  }
  let config: WitnessConfig;
  let setup: NodeSetup;
  let settings: Settings;
  try {
    const ownSources = {
      argv,
      environment: process.env,
      readYaml: (path: string) => parseYaml(readFileSync(path, "utf8")),
      hostName,
      hostAddress,
    };
    const host = { disk: realDisk, executable: process.execPath, resolvePath };
    setup = await readNodeSetup({ ...host, kind: witnessService, command: witnessCommand, sources: ownSources });
    const sources = { ...ownSources, inherited: setup.inherited };
    settings = givenSettings(witnessCommand, sources);
    config = await waitForAddress(() => readWitnessConfig(sources), realClock, print);
    await assertNotAgentDirectory(realDisk, config.dataDir, "witness");
    const isMember = await containsWitness(realDisk, `${config.dataDir}/witness`);
    const warning = isMember ? await checkTokenAfterJoin(config, realDisk) : undefined;
    for (const line of [warning, await protectExistingEntries(realDisk, config.dataDir)])
      if (line !== undefined) print(`warning: ${line}`);
  } catch (error) {
    if (!(error instanceof ConfigError || error instanceof UnusableDirectory)) throw error;
    print(`error: ${error.message}`);
    return 2;
  }
  const upgradeManager = installationOfProcess({
    dataDir: config.dataDir,
    version,
    print,
    lock: lockDataDirectory,
    whyUpgradeForbidden: (isCompiled) => upgradeBlockedReason(config, isCompiled),
  });
  const exitCode = await upgradeManager.beforeStart();
  if (exitCode !== undefined) return exitCode;
  let unlock: () => Promise<void>;
  try {
    unlock = await lockDataDirectory(config.dataDir);
  } catch (error) {
    if (!(error instanceof DataDirectoryInUse)) throw error;
    print(`error: ${error.message}`);
    return 1;
  }

  const env = realEnv({ logLevel: config.logLevel, logFormat: config.logFormat });
  if (settings.name === undefined) config = { ...config, name: await keptNodeName(env, config.dataDir, config.name) };
  keepDaemonsResident(/* runsPods */ false, env.clock, env.log);
  await setup.beforeStart(config, env.log);
  await recordStart({ dataDir: config.dataDir, role: "witness", executable: process.execPath, version, settings }, env);
  releaseMemoryWhenIdle(env.clock);
  const shutdown = new AbortController();
  const exit = Promise.withResolvers<number>();
  for (const signal of ["SIGTERM", "SIGINT"] as const)
    process.on(signal, () => {
      upgradeManager.cancelRestart();
      shutdown.abort();
      exit.resolve(0);
    });
  void upgradeManager.shutdownRequested.then(exit.resolve);
  process.on("SIGHUP", () => {});
  for (const output of [process.stdout, process.stderr]) output.on("error", () => {});

  let runningWitness: Witness | undefined;
  const exitAsRemoved = () => {
    const reason =
      (runningWitness && errorIfHostIsClone(runningWitness, config.dataDir)) ?? witnessRemovedError(config.dataDir);
    print(`error: ${reason.message}`);
    exit.resolve(2);
  };
  const start = async (): Promise<Witness> => {
    const { disk, random, clock, log } = env;
    const credentials = { disk, random, dataDir: config.dataDir };
    const identity = await loadPeerIdentity(env.pki, config.name, credentials);
    const self = { name: config.name, peerAddresses: [`${config.address}:${config.peerPort}`], clientUrls: [] };
    const directory = `${config.dataDir}/witness`;
    const { peerAddresses } = self;
    const publicKey = identity.publicKeySha256;
    const joiningNode: JoiningMember = {
      nodeName: config.name,
      publicKey,
      version,
      peerAddresses,
      clientUrls: [],
      role: "witness",
    };
    const newMembership = (await containsWitness(disk, directory))
      ? undefined
      : await join(config, joiningNode, env, shutdown.signal);
    if (newMembership !== undefined) await saveCaHash(config, disk);
    return startWitness({
      disk,
      clock,
      log: log.with({ area: "witness" }),
      directory,
      cluster: {
        link: linkWithFallbackAddresses(env.peers, config),
        build: version,
        listen: { address: config.bindAddress, port: config.peerPort },
        identity,
        publicKey,
        self,
      },
      ...(newMembership === undefined ? {} : { slot: newMembership }),
      onCall: (request) => serveWitnessCall(upgradeManager, request),
      onFailure: (error) => (error instanceof WitnessRemoved ? exitAsRemoved() : exit.resolve(1)),
    });
  };
  try {
    const starting = start();
    starting.catch(() => undefined);
    const witnessOrExitCode = await Promise.race([starting, exit.promise]);
    if (typeof witnessOrExitCode === "number") return witnessOrExitCode;
    runningWitness = witnessOrExitCode;
    await setup.afterStart(config, env.log);
    void upgradeManager.markReady();
    void untilRemoved(runningWitness, env, shutdown.signal).then((isRemoved) => isRemoved && exitAsRemoved());
    process.stdout.write(`ready witness=${config.name} port=${runningWitness.port}\n`);
    return await exit.promise;
  } catch (error) {
    print(`error: ${describeError(error)}`);
    return 1;
  } finally {
    await runningWitness?.close();
    await unlock();
    upgradeManager.afterShutdown();
  }
}

async function join(
  { server, token }: WitnessConfig,
  joiningNode: JoiningMember,
  env: Env,
  signal: AbortSignal,
): Promise<AssignedMembership> {
  if (server === undefined)
    throw new JoinError(
      "this witness has not joined a cluster yet: start it with --server https://ADDRESS:6443 and --token TOKEN. " +
        'To get a token, run "wherry token create --role witness" on that server',
    );
  return membershipOf(
    await requestJoin({ server, token, role: "witness", joiningNode, responseSchema: BaseJoinResponse }, env, signal),
  );
}
