/** The one adapter between the commands and `deployApp`. What every command's deploy does belongs here. */

import type { ApplyBundleOptions } from "../../apps/apply/apply.ts";
import type { ReleaseOrigin } from "../../apps/apply/releases/recorder.ts";
import type { Preview } from "../../apps/check/preview.ts";
import { type DeployResult, deployApp } from "../../apps/deploy/deploy_app.ts";
import type { PolicyChange } from "../../apps/deploy/protocol/protocol.ts";
import type { App } from "../../apps/deploy/steps/app.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import type { Cli } from "../cli.ts";
import { RelayDuringDeploy } from "../relay/during_deploy.ts";
import { noteFirewallGaps } from "./firewall_notes.ts";
import { reportAllowedHazards } from "./hazards.ts";
import { releasePortReservations } from "./port_reservations.ts";
import { type TrialFlags, trialOnServer } from "./trial.ts";

/** The flags of `wherry deploy` that mean the same for every kind of app. */
export interface ReleaseFlags extends TrialFlags {
  /** True to ask the registries for newer images (--pull). */
  readonly pull?: boolean | undefined;
  readonly policy?: PolicyChange | undefined;
  /** True for `wherry env`. */
  readonly isVariableChange?: boolean | undefined;
}

/** What differs between the commands. */
export interface CommandDeploy extends Pick<App, "bundle" | "review" | "build" | "attach"> {
  readonly options: Omit<ApplyBundleOptions, "release" | "onChecked" | "readyTimeoutMs" | "waitsForOldPodsToStop">;
  /** Set by `wherry deploy`, which follows the release's trial. The other commands return after the apply. */
  readonly flags?: ReleaseFlags | undefined;
  /** What the release stores about its files. */
  readonly origin?: Pick<ReleaseOrigin, "commit" | "buildLog"> | undefined;
  /** The image of `wherry deploy --image`. */
  readonly namedImage?: string | undefined;
  /** True to print nothing about the hazards that --allow has accepted. */
  readonly isQuiet?: boolean | undefined;
}

/** `context` decides how progress is printed, and asks the user about hazards. */
export async function runDeploy(cli: Cli, context: DeployContext, deploy: CommandDeploy): Promise<DeployResult> {
  const { options, flags, build } = deploy;
  let { bundle } = deploy;
  const relay = options.relay && new RelayDuringDeploy(cli, options.relay);
  const report: DeployContext["report"] = async (event) => {
    await relay?.onEvent(event);
    return context.report(event);
  };

  const buildImages =
    build &&
    (async () => {
      const built = await build();
      // A built image can add ports.
      bundle = built.bundle;
      return built;
    });
  const prepareHost = async (preview: Preview) => {
    await options.onPreviewed?.(preview);
    await relay?.beforeApply(bundle);
    const applied = bundle.manifests.filter((manifest) => options.only?.(manifest) !== false);
    await releasePortReservations(cli, applied);
    await noteFirewallGaps(cli, bundle.manifests, preview);
  };
  const reportHazards = async (preview: Preview) => {
    if (!deploy.isQuiet) await reportAllowedHazards(cli, preview, options.allow);
  };

  const app: App = {
    bundle,
    review: deploy.review,
    build: buildImages,
    attach: deploy.attach,
    policy: flags?.policy,
    images: flags && { pulls: flags.pull, named: deploy.namedImage },
    trial: flags && trialOnServer(cli, flags, () => relay?.needsVerdict === true),
    options: {
      ...options,
      release: { via: "cli", ...deploy.origin, isVariableChange: flags?.isVariableChange },
      readyTimeoutMs: flags?.timeoutMs,
      // A command without a trial has nothing else that waits for a rolling update.
      waitsForOldPodsToStop: flags === undefined,
      onPreviewed: prepareHost,
      onChecked: reportHazards,
    },
  };
  if (relay === undefined) return deployApp(context, app);
  const result = await deployApp({ ...context, report }, app).catch(async (error: unknown) => {
    // The deploy's own error matters more.
    await relay.finish(undefined).catch(() => undefined);
    throw error;
  });
  await relay.finish(result);
  return result;
}
