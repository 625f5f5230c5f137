import type { HostDiagnostics } from "../../../env/host_inspector.ts";
import type { Finding } from "../finding.ts";

/**
 * The GOGC value to suggest for dockerd and containerd, to reduce their memory use. Go's default of 100 lets the heap
 * double between collections. A fixed memory limit is not used, because the right limit depends on the number of pods.
 */
export const dockerGogc = 25;

/** Suggests lowering GOGC. This check runs before Wherry is installed, when restarting Docker is least disruptive. */
export function dockerHeapFindings({ docker, dockerSetsGogc, units }: HostDiagnostics): Finding[] {
  // The fix is a systemd drop-in, so it needs Docker to run as a systemd unit. `units` is undefined without systemd.
  if ("problem" in docker || dockerSetsGogc !== false || units === undefined || units.docker === "absent") return [];
  const writeDropInCommand = `mkdir -p $d && printf '[Service]\\nEnvironment=GOGC=${dockerGogc}\\n' > $d/wherry-memory.conf`;
  const configureCommand = `for d in /etc/systemd/system/docker.service.d /etc/systemd/system/containerd.service.d; do ${writeDropInCommand}; done && systemctl daemon-reload`;
  return [
    {
      id: "DockerHeapDefault",
      severity: "low",
      finding: "dockerd and containerd run with Go's default garbage collection",
      risk: "they use up to 30 MB more than they need with 100 pods",
      // Restart only if no container is running, because without live-restore a restart would stop the containers.
      command:
        docker.runningContainers === 0
          ? `${configureCommand} && systemctl try-restart containerd.service docker.service`
          : `${configureCommand}   # takes effect when they next restart`,
      autoFixable: true,
    },
  ];
}
