/** The field manager that names a user in an object's change history. Its name is limited to 128 printable bytes. */
export const userManager = (user: string, via: "console" | "Git"): string =>
  `${user.replace(/[^ -~]/g, "?").slice(-110)} (${via})`;
