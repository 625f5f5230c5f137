/**
 * The commands and flags of kubectl 1.35 that Wherry lacks. The CLI reference prints these lists, and
 * test/e2e/kubectl_help.test.ts compares them with kubectl's help. Flags are separated by spaces, and a flag with a
 * short name is written as "-k,--kustomize".
 */
import { UsageError } from "./errors.ts";

export const unsupportedKubectlCommands: readonly string[] = [
  "alpha",
  "alpha kuberc",
  "alpha kuberc set",
  "alpha kuberc view",
  "apply edit-last-applied",
  "apply set-last-applied",
  "apply view-last-applied",
  "cluster-info dump",
  "config delete-cluster",
  "config delete-user",
  "config get-clusters",
  "config get-users",
  "config set",
  "config set-cluster",
  "config set-credentials",
  "config unset",
  "kustomize",
  "options",
  "plugin",
  "plugin list",
  "set selector",
];

export const unsupportedKubectlGlobalFlags =
  "--cache-dir --certificate-authority --client-certificate --client-key --disable-compression --kuberc --log-flush-frequency --match-server-version --password --profile --profile-output --username -v,--v --vmodule --warnings-as-errors";

/** kubectl adds these flags to every command that can print an object. */
export const printerFlags = "--allow-missing-template-keys --show-managed-fields --template";

/**
 * The kubectl flags that Wherry lacks, by command. Has an entry for every command that exists in both kubectl and
 * Wherry.
 */
export const unsupportedKubectlFlags: Readonly<Record<string, string>> = {
  annotate: `--field-manager --list --local --resource-version ${printerFlags}`,
  "api-resources": "--cached --show-managed-fields",
  "api-versions": "",
  apply: `--force --openapi-patch --overwrite --subresource --timeout --wait ${printerFlags}`,
  attach: "--pod-running-timeout",
  "auth can-i": "",
  "auth reconcile": printerFlags,
  "auth whoami": printerFlags,
  autoscale: `--field-manager ${printerFlags}`,
  "certificate approve": printerFlags,
  "certificate deny": printerFlags,
  "cluster-info": "",
  completion: "",
  "config current-context": "",
  "config delete-context": "",
  "config get-contexts": "",
  "config rename-context": "",
  "config set-context": "",
  "config use-context": "",
  "config view": `--merge ${printerFlags}`,
  cordon: "",
  cp: "--retries",
  "create clusterrole": `--field-manager --validate ${printerFlags}`,
  "create clusterrolebinding": `--field-manager --validate ${printerFlags}`,
  "create configmap": `--append-hash --field-manager --validate ${printerFlags}`,
  "create cronjob": `--field-manager --validate ${printerFlags}`,
  "create deployment": `--field-manager --validate ${printerFlags}`,
  "create ingress": `--field-manager --validate ${printerFlags}`,
  "create job": `--field-manager --validate ${printerFlags}`,
  "create namespace": `--field-manager --validate ${printerFlags}`,
  "create poddisruptionbudget": `--field-manager --validate ${printerFlags}`,
  "create priorityclass": `--field-manager --validate ${printerFlags}`,
  "create quota": `--field-manager --validate ${printerFlags}`,
  "create role": `--field-manager --validate ${printerFlags}`,
  "create rolebinding": `--field-manager --validate ${printerFlags}`,
  "create secret docker-registry": `--append-hash --field-manager --from-file --validate ${printerFlags}`,
  "create secret generic": `--append-hash --field-manager --validate ${printerFlags}`,
  "create secret tls": `--append-hash --field-manager --validate ${printerFlags}`,
  "create service clusterip": `--field-manager --validate ${printerFlags}`,
  "create service externalname": `--field-manager --validate ${printerFlags}`,
  "create service loadbalancer": `--field-manager --validate ${printerFlags}`,
  "create service nodeport": `--field-manager --validate ${printerFlags}`,
  "create serviceaccount": `--field-manager --validate ${printerFlags}`,
  "create token": `--bound-object-kind --bound-object-name --bound-object-uid ${printerFlags}`,
  create: `--edit --raw --windows-line-endings ${printerFlags}`,
  debug:
    "--arguments-only --copy-to --custom -f,--filename --image-pull-policy --keep-annotations --keep-init-containers --keep-labels --keep-liveness --keep-readiness --keep-startup --replace --same-node --set-image --share-processes",
  delete: "-i,--interactive --raw",
  describe: "--chunk-size --show-events",
  diff: "--concurrency",
  drain: "--chunk-size --skip-wait-for-delete-timeout",
  edit: `-o,--output --output-patch --save-config --windows-line-endings ${printerFlags}`,
  events: `--chunk-size ${printerFlags}`,
  exec: "-f,--filename --pod-running-timeout",
  explain: "-o,--output",
  expose: `--external-ip --field-manager -f,--filename -k,--kustomize --load-balancer-ip --override-type --overrides -R,--recursive --save-config ${printerFlags}`,
  get: "--allow-missing-template-keys --output-watch-events --server-print",
  label: `--field-manager --list --local --resource-version ${printerFlags}`,
  logs: "--ignore-errors --insecure-skip-tls-verify-backend --pod-running-timeout",
  patch: printerFlags,
  "port-forward": "--pod-running-timeout",
  proxy: "--append-server-path --keepalive -u,--unix-socket -w,--www -P,--www-prefix",
  replace: `--raw --wait ${printerFlags}`,
  "rollout history": `-f,--filename -k,--kustomize -o,--output -R,--recursive -l,--selector ${printerFlags}`,
  "rollout pause": `--field-manager ${printerFlags}`,
  "rollout restart": `--field-manager ${printerFlags}`,
  "rollout resume": `--field-manager ${printerFlags}`,
  "rollout status": "-f,--filename -k,--kustomize -R,--recursive -l,--selector",
  "rollout undo": `-f,--filename -k,--kustomize -R,--recursive -l,--selector ${printerFlags}`,
  run: `--cascade --field-manager -f,--filename --force --grace-period -k,--kustomize --leave-stdin-open --override-type --pod-running-timeout -R,--recursive --save-config --timeout --wait ${printerFlags}`,
  scale: `--resource-version --timeout ${printerFlags}`,
  "set env": `--field-manager --local ${printerFlags}`,
  "set image": `--field-manager --local ${printerFlags}`,
  "set resources": `--field-manager --local ${printerFlags}`,
  "set serviceaccount": `--field-manager --local ${printerFlags}`,
  "set subject": `--field-manager --local ${printerFlags}`,
  taint: `--field-manager --validate ${printerFlags}`,
  "top node": "--show-swap --use-protocol-buffers",
  "top pod": "--show-swap --use-protocol-buffers",
  top: "",
  uncordon: "",
  version: "",
  wait: `--local ${printerFlags}`,
};

const kubectlHint =
  "use kubectl instead. To point kubectl at the node on this host, run: export KUBECONFIG=$(wherry kubeconfig --path)";

/** The error for a command that only kubectl has. Undefined for any other command. */
export function kubectlOnlyCommandError(path: readonly string[]): UsageError | undefined {
  const command = path.join(" ");
  return unsupportedKubectlCommands.includes(command)
    ? new UsageError(`wherry has no "${command}" command; ${kubectlHint}`)
    : undefined;
}

/**
 * Returns the error for a flag that only kubectl has, or undefined for any other flag. `path` is the command, such as
 * ["rollout", "undo"]. If `path` is empty, only the global flags are checked.
 */
export function kubectlOnlyFlagError(path: readonly string[], flag: string): UsageError | undefined {
  const commandFlags = path.length === 0 ? "" : unsupportedKubectlFlags[path.join(" ")];
  if (
    commandFlags === undefined ||
    flag === "" ||
    !`${commandFlags} ${unsupportedKubectlGlobalFlags}`.split(/[ ,]/).includes(flag)
  )
    return undefined;
  return new UsageError(`${["wherry", ...path].join(" ")} has no ${flag} flag; ${kubectlHint}`);
}
