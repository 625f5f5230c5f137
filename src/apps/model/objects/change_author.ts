/**
 * Returns the field manager name that identifies a user in an object's change history. Kubernetes limits such names to
 * 128 printable bytes, so the user name is sanitized and truncated.
 */
export const fieldManagerForUser = (user: string, via: "console" | "deploy" | "Git" | "rollback"): string =>
  `${user.replace(/[^ -~]/g, "?").slice(-110)} (${via})`;
