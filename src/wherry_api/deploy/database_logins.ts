/** The requests and answers of `databases/login` and `databases/password`. */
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

/** On the Secret of an app's generated variables, if it has the key `passwordHistoryKey`. */
export const passwordHistoryLabel = "wherry.io/database-passwords";
/** No variable has such a name. See apps/model/passwords/DESIGN.md. */
export const passwordHistoryKey = "database-passwords.json";

/** What `databases/password` gives the accounts: the history's pending password, or that of the container. */
export const passwordGoals = ["pending", "variables"] as const;
export type PasswordGoal = (typeof passwordGoals)[number];

export const ChangedAccounts = z.object({ users: z.array(z.string()) });
