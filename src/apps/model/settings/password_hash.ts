/** Turns a domain's password into the hash that the settings store. The web console imports this file. */
import { hashSync } from "bcryptjs";

/** bcrypt ignores the rest of a longer password. */
const maxPasswordBytes = 72;

/** Returns why the password cannot be used, without repeating it. */
export const passwordProblem = (password: string): string | undefined =>
  password === "" || new TextEncoder().encode(password).length > maxPasswordBytes
    ? `must have 1 to ${maxPasswordBytes} bytes`
    : undefined;

/** A password that is a bcrypt hash already is kept. */
export const passwordHash = (password: string): string =>
  /^\$2[aby]\$\d\d\$.{53}$/.test(password) ? password : hashSync(password, 10);

/** Returns the line of htpasswd for a generated password. That is long and random, so it needs no salt or slow hash. */
export const generatedLogin = (user: string, password: string): string =>
  `${user}:${hashSync(password, `$2b$04$${".".repeat(22)}`)}`;
