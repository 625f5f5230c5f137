import { posix } from "node:path";
import { Command } from "@commander-js/extra-typings";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { requireRoleDeploy } from "../../access/own_role.ts";
import { rememberEnvFiles } from "../../builds/remember_env_files.ts";
import type { Cli } from "../../cli.ts";
import { allowOption, withAllowFlagHints } from "../../compose/hazards.ts";
import { detectFirst } from "../../deploy/detect.ts";
import { findProject } from "../../deploy/find_project.ts";
import { deployImage } from "../../deploy/image.ts";
import { deployAsInvited } from "../../deploy/invited.ts";
import { deployManifests } from "../../deploy/manifests.ts";
import { printComposeFile } from "../../deploy/print_compose.ts";
import { printDockerfile } from "../../deploy/print_dockerfile.ts";
import { deployProject } from "../../deploy/project.ts";
import { reportDeploy } from "../../deploy/report.ts";
import { deploySavedApp, findAppToReconfigure } from "../../deploy/saved_app.ts";
import type { DeployRequest } from "../../deploy/settings.ts";
import { deployTemplate } from "../../deploy/template.ts";
import { UsageError } from "../../errors.ts";
import { collect, parseDurationMs } from "../../flags.ts";
import { rejectEmptyNamespace } from "../../global_flags.ts";
import { eventsOption, showNotices } from "../../output/events.ts";
import { absolutePath } from "../../path.ts";
import { readRelayFor } from "../../relay/deploy_relay.ts";
import { parseRelayFlags, type RelayFlag } from "../../relay/relay_flags.ts";
import { envFilesOf, policyChangeOf, settingsChangeOf, withSettingFlags } from "../../settings/setting_flags.ts";

export function define(cli: Cli) {
  // The parser keeps only the last value of an option whose value is optional.
  const relayFlags: RelayFlag[] = [];
  return withSettingFlags(new Command())
    .on("option:relay", (value: string | null) => relayFlags.push(value ?? true))
    .on("option:no-relay", () => relayFlags.push(false))
    .description("Build and deploy a directory, wait until it serves, and print its URL. Needs no local Docker")
    .argument("[dir]", "Directory with source code, a Compose file, a Dockerfile or manifests (default: .)")
    .option("--name <name>", "Name of the app; required for manifests (default: the project's or the directory's name)")
    .option(
      "-f, --file <path>",
      "Compose file, Dockerfile, manifests or a file such as package.json to use, relative to DIR; repeatable",
      collect,
    )
    .option("--image <image>", "Deploy an image instead of a directory, with a Dockerfile app's settings; needs --name")
    .option("--template <name>", "Deploy a template instead of a directory; wherry template list shows them")
    .option("--saved-files", "Deploy the files of the app's newest release instead of a directory; needs --name")
    .option(
      "--relay [domain|port]",
      "Publish a domain or a TCP port through the relay, or withdraw it with a trailing -; repeatable (default: this command's --host domains, or else the main one)",
    )
    .option("--no-relay", "Withdraw all of the app's domains and ports from the relay")
    .option("--pull", "Ask the registries for the app's tags and base images, and deploy what has changed")
    .option("--no-cache", "Run every build step again")
    .option("--verbose", "Print the whole output of each build (default: its steps, and the output of one that fails)")
    .option("--remove-orphans", "Remove what is no longer in the files, except volumes")
    .addOption(allowOption)
    .option("--drop-failed-flags", "Forget the flags of the last deploy if it failed (default: use them again)")
    .option("--skip-rehearsal", "Deploy without a rehearsal this once")
    .option("--wait", "Wait for the end of the release's trial, about a minute more, and exit with its verdict")
    .option("--no-auto-rollback", "Leave a release that fails in place")
    .option(
      "--timeout <duration>",
      "How long the app may take to serve (default: 5m). If given, it also limits a release command without --release-timeout",
      parseDurationMs,
    )
    .option("--dry-run", "Print what would change, and build and change nothing")
    .addOption(eventsOption("deployed"))
    .option("--print-compose", "Print the Compose file that a deployed Dockerfile app stands for, and change nothing")
    .option("--print-dockerfile", "Print the Dockerfile that is generated for the source code, and change nothing")
    .addHelpText(
      "after",
      "\nLater deploys of a project keep its settings. With --name, they can be changed without the directory.\nAn invited user's deploy keeps the mounted files that Git ignores. --allow replace:PATH deploys their own instead.\n\nExamples:\n  wherry deploy --host shop.example.com --env-file production.env\n  wherry deploy --host shop.example.com --relay\n  wherry deploy --with postgres --release-command './manage.py migrate'\n  wherry deploy --template wordpress --host blog.example.com\n  wherry deploy --image nginx:1.27 --name site --host www.example.com\n  wherry deploy\n  wherry deploy --rehearse\n  wherry deploy --name shop --pull\n  wherry deploy --name shop --auto-update '0 4 * * *'\n  wherry deploy --name shop --host +www.example.com\n  wherry deploy ./k8s --name shop",
    )
    .action(async (givenPath, flags) => {
      const path = givenPath ?? ".";
      rejectEmptyNamespace(cli.flags);
      const directory = absolutePath(cli.env.workingDirectory, path);
      const { template, image } = flags;
      const otherFiles = givenPath ?? flags.file ?? flags.savedFiles ?? flags.printCompose;
      if (image !== undefined && (otherFiles ?? template) !== undefined)
        throw new UsageError(
          "--image cannot be combined with DIR, --file, --template, --saved-files or --print-compose",
        );
      if (template !== undefined && otherFiles !== undefined)
        throw new UsageError("--template cannot be combined with DIR, --file, --saved-files or --print-compose");
      if ((template ?? image) === undefined && (path === "" || (await cli.env.files.kindOf(directory)) !== "directory"))
        throw new UsageError(`"${path}" is not a directory. To deploy a single file, use -f`);
      if (flags.file?.includes("")) throw new UsageError("--file is empty: specify a file or a directory");
      if (flags.output && (flags.printCompose ?? flags.printDockerfile))
        throw new UsageError("--output cannot be combined with --print-compose or --print-dockerfile");
      if (flags.timeout === 0) throw new UsageError("--timeout must be more than 0, such as 10m");
      // A job's checkout is named after its repository, which need not be the app's name.
      const { name = cli.env.environment.WHERRY_ACCESS ? (await cli.session()).onlyApp : undefined, allow } = flags;
      const relay = parseRelayFlags(relayFlags);
      if (relay !== undefined && (flags.printCompose ?? flags.printDockerfile))
        throw new UsageError("--relay and --no-relay cannot be combined with --print-compose or --print-dockerfile");
      const request: DeployRequest = {
        directory,
        name,
        allow,
        files: flags.file?.map((file) => posix.relative(directory, absolutePath(directory, file)) || "."),
        change: await settingsChangeOf(cli, flags),
        relay: relay && { ...(await readRelayFor(cli, relay)), flags: relay },
        hasEnvFile: "envFile" in flags,
        envFiles: envFilesOf(cli, flags),
        dropsFailedFlags: flags.dropFailedFlags,
        pull: flags.pull,
        noCache: !flags.cache,
        prunes: flags.removeOrphans,
        timeoutMs: flags.timeout,
        rollsBack: flags.autoRollback,
        waitsForVerdict: flags.wait,
        policy: { ...policyChangeOf(flags), skipRehearsal: flags.skipRehearsal },
        isDryRun: flags.dryRun,
        isVerbose: flags.verbose,
      };
      if (name !== undefined) await requireRoleDeploy(cli, { name });
      if (flags.pull && flags.dryRun)
        await showNotices(cli, noteOf`NoPullInDryRun: a dry run does not check for newer images`);
      if (flags.printDockerfile && (template ?? image ?? flags.savedFiles ?? flags.printCompose) !== undefined)
        throw new UsageError(
          "--print-dockerfile cannot be combined with --template, --image, --saved-files or --print-compose",
        );
      if (flags.printDockerfile) return printDockerfile(cli, request);
      if (template !== undefined) return deployTemplate(cli, template, request);
      if (image !== undefined) {
        const deployed = await withAllowFlagHints(deployImage(cli, image, request));
        return deployed && reportDeploy(cli, deployed);
      }
      if (flags.printCompose) return printComposeFile(cli, request);
      const namesFiles = givenPath !== undefined || flags.file !== undefined;
      if (namesFiles && flags.savedFiles) throw new UsageError("--saved-files cannot be combined with DIR or --file");
      const savedApp = namesFiles ? undefined : await findAppToReconfigure(cli, request, flags.savedFiles === true);
      if (savedApp !== undefined) {
        if (!flags.dryRun) await rememberEnvFiles(cli, savedApp, envFilesOf(cli, flags));
        const deployed = await withAllowFlagHints(deploySavedApp(cli, savedApp, request));
        return deployed && reportDeploy(cli, deployed);
      }
      const detected = await detectFirst(cli, request).catch((error: unknown) => {
        const meansSavedApp =
          !namesFiles &&
          Object.values({ ...request.change, ...request.policy, pull: request.pull, relay }).some(
            (one) => one !== undefined,
          );
        if (meansSavedApp && request.name !== undefined && error instanceof Error)
          error.message += `. Also, no app is named ${request.name}`;
        throw error;
      });
      const applied =
        detected.type === "manifests"
          ? await withAllowFlagHints(deployManifests(cli, request, detected))
          : cli.env.isCodingAgent || (await cli.session()).isInvited
            ? await deployAsInvited(cli, request, detected)
            : await deployProject(cli, await findProject(cli, request, detected), request);
      if (applied !== undefined) await reportDeploy(cli, applied);
    });
}
