import { type FieldError, invalidValue } from "../../../kinds/meta/status_error.ts";
import { type Level, levels, type Standard } from "./standards.ts";

type Labels = Readonly<Record<string, string>> | undefined;
type Mode = "enforce" | "audit" | "warn";

/** The Pod Security policy that a namespace's labels define. */
export interface Policy extends Readonly<Record<Mode, Standard>> {
  /**
   * The errors for invalid labels. An invalid enforce level is treated as restricted, and an invalid audit or warn
   * level as privileged.
   */
  readonly errors: readonly FieldError[];
}

const labelPrefix = "pod-security.kubernetes.io/";
const privilegedStandard: Standard = { level: "privileged", minor: "latest" };
const unrestrictedPolicy: Policy = {
  enforce: privilegedStandard,
  audit: privilegedStandard,
  warn: privilegedStandard,
  errors: [],
};

export function policyOf(labels: Labels): Policy {
  if (labels === undefined || !Object.keys(labels).some((key) => key.startsWith(labelPrefix)))
    return unrestrictedPolicy;
  const errors: FieldError[] = [];
  const levelOf = (mode: Mode): Level | undefined => {
    const text = labels[labelPrefix + mode];
    if (text === undefined) return undefined;
    const level = levels.find((each) => each === text);
    if (level === undefined) errors.push(invalidLabel(mode, text, `must be one of ${levels.join(", ")}`));
    return level ?? (mode === "enforce" ? "restricted" : "privileged");
  };
  const minorVersionOf = (mode: Mode): Standard["minor"] | undefined => {
    const text = labels[`${labelPrefix}${mode}-version`];
    if (text === undefined) return undefined;
    const minor = /^v1\.(0|[1-9]\d{0,8})$/.exec(text)?.[1];
    if (minor === undefined && text !== "latest")
      errors.push(invalidLabel(`${mode}-version`, text, 'must be "latest" or "v1.x"'));
    return minor === undefined ? "latest" : Number(minor);
  };
  const enforce: Standard = { level: levelOf("enforce") ?? "privileged", minor: minorVersionOf("enforce") ?? "latest" };
  const isEnforceInvalid = errors.some(({ field }) => field.includes("enforce]"));
  // If the audit or warn mode has no label, it uses the enforce level. A user who creates a Deployment is therefore
  // warned if its pods would be rejected.
  const standardFor = (mode: Mode): Standard => {
    const level = levelOf(mode);
    const minor = minorVersionOf(mode);
    const inheritsFromEnforce = level === undefined && !isEnforceInvalid;
    return {
      level: inheritsFromEnforce ? enforce.level : (level ?? "privileged"),
      minor: minor ?? (inheritsFromEnforce ? enforce.minor : "latest"),
    };
  };
  return { enforce, audit: standardFor("audit"), warn: standardFor("warn"), errors };
}

function invalidLabel(key: string, value: string, detail: string): FieldError {
  return invalidValue(`metadata.labels[${labelPrefix}${key}]`, value, detail);
}
