/**
 * Reads a backup's passphrase or encryption keys from flags, the environment or a terminal prompt. Backups are
 * encrypted in the "age" format, which calls a public key a recipient and a private key an identity.
 */
import { BackupError } from "../../data/backup/backup_error.ts";
import { type Decryption, type Encryption, identitiesIn, lowScryptWorkFactor } from "../../data/backup/encryption.ts";
import { DiskError } from "../../env/disk.ts";
import { isSmallHost } from "../../lib/small_host.ts";
import { builtInKeyFile } from "../../wherry_api/storage/built_in_backups.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";

export const passphraseVariable = "WHERRY_BACKUP_PASSPHRASE";
/** The minimum passphrase length. With a shorter passphrase, an attacker could brute-force a stolen backup. */
const minPassphraseLength = 8;

export interface EncryptionFlags {
  readonly passphraseFile?: string | undefined;
  readonly recipient?: readonly string[] | undefined;
}

export interface DecryptionFlags {
  readonly passphraseFile?: string | undefined;
  readonly identity?: string | undefined;
}

export async function readEncryptionKey(cli: Cli, { passphraseFile, recipient }: EncryptionFlags): Promise<Encryption> {
  if (recipient !== undefined && passphraseFile !== undefined)
    throw new UsageError("--recipient and --passphrase-file cannot be used together: choose one encryption method");
  if (recipient !== undefined) return { recipients: recipient };
  const passphrase = await readPassphrase(cli, passphraseFile, { confirm: true });
  // Earlier backups open with such a file's bytes, so decoding it now would give one file two passphrases.
  if (passphraseFile !== undefined && passphrase.includes("\0"))
    throw new UsageError(
      `--passphrase-file ${passphraseFile} is UTF-16 or binary, so its words would not open the backup: save it as UTF-8. Keep this file for the backups that were made with it`,
    );
  if (passphrase.length < minPassphraseLength)
    throw new UsageError(
      `the passphrase is too short: it has ${passphrase.length} characters, and at least ${minPassphraseLength} are required`,
    );
  return { passphrase };
}

/**
 * Lowers the work factor of the passphrase key derivation if the host has little memory, and warns about it. The
 * default work factor needs 256 MiB, which would cause pod evictions on such a host.
 */
export async function lowerWorkFactorOnSmallHost(
  encryption: Encryption,
  memoryBytes: number | undefined,
  warn: (line: string) => Promise<void>,
): Promise<Encryption> {
  if (!("passphrase" in encryption) || memoryBytes === undefined || !isSmallHost(memoryBytes)) return encryption;
  await warn(
    "Warning: this host has little memory, so the backup uses a lighter key derivation, and its passphrase is eight times as fast to guess. Use a long, random passphrase, or --recipient",
  );
  return { ...encryption, workFactor: lowScryptWorkFactor };
}

/** The built-in backups have their key beside them, in `directory`. It is used unless a flag names another. */
export async function readDecryptionKey(cli: Cli, flags: DecryptionFlags, directory: string): Promise<Decryption> {
  const { identity } = flags;
  const ownKey = `${directory}/${builtInKeyFile}`;
  const hasOwnKey = identity === undefined && directory.startsWith("/") && (await cli.env.disk.exists(ownKey));
  const passphraseFile = flags.passphraseFile ?? (hasOwnKey ? ownKey : undefined);
  if (identity === undefined) return { passphrase: await readPassphrase(cli, passphraseFile, { confirm: false }) };
  if (passphraseFile !== undefined)
    throw new UsageError(
      "--identity and --passphrase-file cannot be used together: use the one that the backup was encrypted with",
    );
  const identities = identitiesIn(await readText(cli, identity, "--identity"));
  if (identities.length === 0) throw new UsageError(`--identity ${identity} contains no age private key`);
  return { identities };
}

async function readPassphrase(
  cli: Cli,
  file: string | undefined,
  { confirm }: { readonly confirm: boolean },
): Promise<string> {
  // A trailing newline is not part of the passphrase.
  if (file !== undefined) return (await readText(cli, file, "--passphrase-file")).replace(/\r?\n$/, "");
  const { terminal, environment } = cli.env;
  const fromEnvironment = environment[passphraseVariable];
  if (fromEnvironment) return fromEnvironment;
  if (!terminal.inputIsTerminal)
    throw new UsageError(
      `backups are encrypted, and no passphrase or key was given: use --passphrase-file FILE or ${confirm ? "--recipient age1..." : "--identity FILE"}, or set ${passphraseVariable}`,
    );
  const inputLines = readHiddenLines(cli);
  const prompt = async (question: string) => {
    await terminal.writeError(question);
    const { value } = await inputLines.next();
    await terminal.writeError("\n");
    return value ?? "";
  };
  terminal.setRaw(true);
  try {
    const passphrase = await prompt("Backup passphrase: ");
    if (confirm && (await prompt("Repeat the passphrase: ")) !== passphrase)
      throw new UsageError("the passphrases do not match: try again");
    return passphrase;
  } finally {
    terminal.setRaw(false);
  }
}

/** Reads lines from a terminal in raw mode, without echoing them. */
export async function* readHiddenLines({ env }: Cli): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let line = "";
  for await (const chunk of env.terminal.input())
    for (const key of decoder.decode(chunk, { stream: true })) {
      if (key === "\u0003") throw new BackupError("interrupted: nothing was changed");
      if (key === "\r" || key === "\n") {
        yield line;
        line = "";
      } else if (key === "\u007f" || key === "\b") line = line.slice(0, -1);
      else line += key;
    }
}

export async function readText(cli: Cli, file: string, flag: string): Promise<string> {
  const path = absolutePath(cli.env.workingDirectory, file);
  try {
    return new TextDecoder().decode(await cli.env.disk.readFile(path));
  } catch (cause) {
    if (cause instanceof DiskError) throw new UsageError(`${flag} ${path} cannot be read: ${cause.code}`);
    throw cause;
  }
}
