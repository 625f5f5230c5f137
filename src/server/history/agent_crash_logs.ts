/**
 * Records the last log lines of containers that crash on agents (worker nodes). This runs on the leader, because agents
 * cannot write to the store.
 */

import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import type { Env } from "../../env/env.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { childAbortController } from "../../lib/abort.ts";
import type { Store } from "../../store/store.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { AgentRegistry } from "../agent_hub/registry.ts";
import { type CrashLogOptions, recordCrashLogs } from "./crash_logs.ts";

export interface AgentCrashLogOptions extends Pick<Env, "clock" | "random" | "log"> {
  readonly registry: AgentRegistry;
  readonly client: Client;
  readonly kubelets: KubeletLookup;
  readonly store: Store;
}

/** Runs on the leader until `signal` is aborted. It watches nothing while there are no agents. */
export async function recordAgentCrashLogs(options: AgentCrashLogOptions, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  const { registry, kubelets } = options;
  const recordingsByAgent = new Map<string, AbortController>();
  const startRecording = (nodeName: string) => {
    const recording = childAbortController(signal);
    recordingsByAgent.set(nodeName, recording);
    const pods = new Informer(podKind, { ...options, select: { fieldSelector: `spec.nodeName=${nodeName}` } });
    const kubelet: CrashLogOptions["kubelet"] = {
      logs: (...request) => kubelets(nodeName)?.logs(...request) ?? Promise.reject(new Error("it is not connected")),
    };
    // These promises need no error handling, because neither function throws.
    void pods.run(recording.signal);
    void recordCrashLogs({ ...options, pods, kubelet, nodeName }, recording.signal);
  };
  const syncRecordings = () => {
    for (const { name } of registry.list()) if (!recordingsByAgent.has(name)) startRecording(name);
    for (const [name, agentRecording] of recordingsByAgent)
      if (registry.get(name) === undefined) {
        agentRecording.abort();
        recordingsByAgent.delete(name);
      }
  };
  const unsubscribe = registry.onChange(syncRecordings);
  syncRecordings();
  await new Promise((resolve) => signal.addEventListener("abort", resolve, { once: true }));
  unsubscribe();
}
