/**
 * Fakes for the age encryption library and gzip. The real implementations need real randomness and other threads, and
 * age takes a second of CPU time for each passphrase. The fakes leave the content readable, but still detect a wrong
 * key and a damaged file.
 *
 * The recipient "age1NAME" belongs to the identity "AGE-SECRET-KEY-NAME".
 */
import { createHash } from "node:crypto";
import { Decrypter, Encrypter } from "age-encryption";

const magic = "simulated-age";
const keysByInstance = new WeakMap<object, string[]>();
const digest = (content: Uint8Array | string) => createHash("sha256").update(content).digest("hex");

function addKey(target: object, key: string): void {
  keysByInstance.set(target, [...(keysByInstance.get(target) ?? []), digest(key)]);
}

function createKeyAdder(prefix: string) {
  return function (this: object, key: string): void {
    if (!key.startsWith(prefix)) throw new Error(`the key does not start with ${prefix}`);
    addKey(this, `key ${key.slice(prefix.length).toLowerCase()}`);
  };
}

function addPassphrase(this: object, passphrase: string): void {
  addKey(this, `passphrase ${passphrase}`);
}

async function readAll(stream: ReadableStream<Uint8Array>): Promise<Buffer> {
  const reader = stream.getReader();
  const chunks: Uint8Array[] = [];
  for (let next = await reader.read(); !next.done; next = await reader.read()) chunks.push(next.value);
  return Buffer.concat(chunks);
}

function streamOf(produce: () => Promise<Uint8Array>): ReadableStream<Uint8Array> {
  return new ReadableStream({
    async pull(controller) {
      controller.enqueue(await produce());
      controller.close();
    },
  });
}

async function encrypt(this: object, plain: ReadableStream<Uint8Array>): Promise<ReadableStream<Uint8Array>> {
  return streamOf(async () => {
    const content = await readAll(plain);
    const header = [magic, digest(content), ...(keysByInstance.get(this) ?? [])].join(" ");
    return Buffer.concat([Buffer.from(`${header}\n`), content]);
  });
}

async function decrypt(this: object, encrypted: ReadableStream<Uint8Array>): Promise<ReadableStream<Uint8Array>> {
  const file = await readAll(encrypted);
  const headerEnd = file.indexOf("\n");
  const [format, checksum, ...keys] = file.subarray(0, headerEnd).toString().split(" ");
  if (format !== magic) throw new Error("invalid version");
  if (!keysByInstance.get(this)?.some((key) => keys.includes(key)))
    throw new Error("no identity matched any of the file's recipients");
  return streamOf(async () => {
    const content = file.subarray(headerEnd + 1);
    if (digest(content) !== checksum) throw new Error("invalid tag");
    return content;
  });
}

class PassThroughStream extends TransformStream<Uint8Array, Uint8Array> {
  // biome-ignore lint/complexity/noUselessConstructor: it discards the compression format argument.
  constructor() {
    super();
  }
}

/** Installs the fakes. `replace` must override a property until the simulation ends. */
export function stubAgeEncryption(replace: (target: object, key: string, value: unknown) => void): void {
  replace(Encrypter.prototype, "setPassphrase", addPassphrase);
  replace(Encrypter.prototype, "addRecipient", createKeyAdder("age1"));
  replace(Encrypter.prototype, "encrypt", encrypt);
  replace(Decrypter.prototype, "addPassphrase", addPassphrase);
  replace(Decrypter.prototype, "addIdentity", createKeyAdder("AGE-SECRET-KEY-"));
  replace(Decrypter.prototype, "decrypt", decrypt);
  replace(globalThis, "CompressionStream", PassThroughStream);
  replace(globalThis, "DecompressionStream", PassThroughStream);
}
