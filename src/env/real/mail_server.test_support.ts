/** An SMTP server for tests that records what it receives. Supports implicit TLS, STARTTLS and authentication. */
import { createServer, type Socket } from "node:net";
import { createSecureContext, TLSSocket } from "node:tls";

export interface ReceivedMail {
  readonly from: string;
  readonly to: readonly string[];
  readonly isEncrypted: boolean;
  /** The credentials that the client authenticated with, as "user password". */
  readonly signedInAs: string;
  readonly text: string;
}

export interface MailServer {
  readonly port: number;
  readonly mails: readonly ReceivedMail[];
  close(): void;
}

interface TlsIdentity {
  readonly key: string;
  readonly cert: string;
}

export async function startMailServer(identity: TlsIdentity, usesImplicitTls: boolean): Promise<MailServer> {
  const mails: ReceivedMail[] = [];
  const wrapInTls = (socket: Socket) =>
    new TLSSocket(socket, { isServer: true, secureContext: createSecureContext(identity) });
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    serve(usesImplicitTls ? wrapInTls(socket) : socket, usesImplicitTls, /* sendGreeting */ true);
  });

  const serve = (socket: Socket, isEncrypted: boolean, sendGreeting: boolean) => {
    let from = "";
    let signedInAs = "";
    let text = "";
    let pending = "";
    let to: string[] = [];
    let isReadingMessage = false;
    const reply = (line: string) => void socket.write(`${line}\r\n`);
    const handleLine = (line: string) => {
      if (isReadingMessage) {
        if (line !== ".") text += `${line}\n`;
        else {
          isReadingMessage = false;
          mails.push({ from, to, isEncrypted, signedInAs, text });
          [to, text] = [[], ""];
          reply("250 kept");
        }
        return;
      }
      const [command = "", argument = "", initialResponse = ""] = line.split(" ");
      const address = /<(.*)>/.exec(line)?.[1] ?? "";
      if (command === "EHLO") {
        reply("250-mail.example");
        reply(isEncrypted ? "250 AUTH PLAIN" : "250 STARTTLS");
      } else if (command === "STARTTLS") {
        reply("220 go ahead");
        socket.removeAllListeners("data");
        // Continue the session over TLS, without a second greeting.
        serve(wrapInTls(socket), /* isEncrypted */ true, /* sendGreeting */ false);
      } else if (command === "AUTH" && argument === "PLAIN") {
        signedInAs = Buffer.from(initialResponse, "base64").toString().slice(1).replace("\0", " ");
        reply("235 welcome");
      } else if (command === "MAIL") {
        from = address;
        reply("250 ok");
      } else if (command === "RCPT") {
        to.push(address);
        reply("250 ok");
      } else if (command === "DATA") {
        isReadingMessage = true;
        reply("354 go on");
      } else if (command === "QUIT") {
        reply("221 bye");
        socket.end();
      } else reply("250 ok");
    };
    socket.on("error", () => undefined);
    socket.on("data", (bytes: Buffer) => {
      const lines = (pending + bytes.toString()).split("\r\n");
      pending = lines.pop() ?? "";
      for (const line of lines) handleLine(line);
    });
    if (sendGreeting) reply("220 mail.example");
  };

  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  const port = typeof address === "object" && address !== null ? address.port : 0;
  return { port, mails, close: () => server.close() };
}
