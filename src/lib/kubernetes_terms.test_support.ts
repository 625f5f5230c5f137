/** The Kubernetes terms that an owner must not meet in the daily tasks, on the command line or in the console. */

const terms = [
  /\b(namespace|object|cluster|node(?!\.js)|pod|deployment|manifest|revision|rollout|annotation|CPU request)s?\b/gi,
  /\b(ingress(es)?|PersistentVolumeClaims?|pvc|ReplicaSets?|local-path|CrashLoopBackOff)\b/gi,
  /\bBound\b/g,
  // --probe is a flag of `wherry deploy`.
  /(?<!--(no-)?)\bprobes?\b/gi,
  // Owners have services and secrets too. The kinds have a capital inside a sentence, or come before a slash.
  /(?<=[a-z,] )(Service|Secret)s?\b|\b(service|secret)(?=\/)/g,
  /\b(Service|Secret)(?=\/)|\bsecretKeyRef\b/g,
];

/** Returns each term in `text` with its line, so that a failed `toEqual([])` shows where it is. */
export const kubernetesTermsIn = (text: string): string[] =>
  text.split("\n").flatMap((line) => terms.flatMap((term) => line.match(term) ?? []).map((one) => `${one}: ${line}`));
