/** The request and the answer of `databases/login`. */
import * as z from "zod/mini";

/** The script reads one line for each. */
const Line = z.string().check(z.regex(/^[^\0\n]{1,1024}$/));

export const Login = z.object({ user: Line, password: Line });
export type Login = z.infer<typeof Login>;

export const LoginRequest = z.object({ logins: z.array(Login).check(z.minLength(1), z.maxLength(4)) });

/** "unknown" means that the database has not answered, or has failed for another reason than the password. */
export const LoginOutcome = z.enum(["accepted", "refused", "unknown"]);
export type LoginOutcome = z.infer<typeof LoginOutcome>;

export const LoginAnswer = z.object({ outcome: LoginOutcome });
