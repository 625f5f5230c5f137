/** Versions before 0.6.0 stored failures and incidents as text without a code, and in Kubernetes' terms. */

const phrases: readonly (readonly [RegExp, string])[] = [
  [/^(error: )?(Deployment|DaemonSet|CronJob|Job) (?=[\w-]+:)/gm, "$1service "],
  [/^(error: )?Ingress (?=[\w.-]+:)/gm, "$1route "],
  [/\bCrashLoopBackOff\b/g, "it keeps exiting"],
  [/\b(ImagePullBackOff|ErrImagePull)\b/g, "its image cannot be pulled"],
  [/\bthe (replicated volume of the )?PVC /g, "the volume "],
  [/\b(the|its) rollout\b/g, "$1 update"],
  [/\b(a|the|its|\d+) pod(s?) /g, "$1 container$2 "],
  [/\b(the|its) node /g, "$1 server "],
  [/\bKubelet stopped posting node status\./g, "it does not respond"],
];

/** Only for such a text. New messages are worded where they are made. */
export const legacyTextForOwner = (text: string): string =>
  phrases.reduce((result, [phrase, words]) => result.replace(phrase, words), text);
