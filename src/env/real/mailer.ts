/** Sends mail over SMTP. The library is loaded on first use. */
import { connect } from "node:net";
import type { Mailer } from "../mailer.ts";
import { caOptions } from "./pki/trust.ts";

export const realMailer: Mailer = {
  async send({ server, from, to, subject, text, requireTls, user, password = "", caPem, timeoutMs }) {
    const { createTransport } = await import("nodemailer");
    const { protocol, hostname, port } = new URL(server);
    const secure = protocol === "smtps:";
    const host = hostname.replace(/^\[|\]$/g, "");
    const address = { host, port: Number(port) || (secure ? 465 : 587) };
    // Open the socket here, so that it can be destroyed at the deadline. nodemailer cannot cancel a delivery. It has
    // only idle timeouts, which never fire if the server keeps sending slowly.
    const socket = connect(address);
    const failed = Promise.withResolvers<never>();
    const connected = new Promise((resolve) => socket.once("connect", resolve));
    socket.on("error", failed.reject);
    const deadline = setTimeout(() => failed.reject(new Error(`timed out after ${timeoutMs / 1000} s`)), timeoutMs);
    const transport = createTransport({
      ...address,
      connection: socket,
      secure,
      requireTLS: !secure && requireTls,
      tls: caOptions(caPem),
      ...(user === undefined ? {} : { auth: { user, pass: password } }),
    });
    try {
      const sent = connected.then(() => transport.sendMail({ from, to: [...to], subject, text }));
      const { rejected } = await Promise.race([sent, failed.promise]);
      if (rejected.length > 0) throw new Error(`${host} rejected mail for ${rejected.join(", ")}`);
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      throw new Error(reason.includes(host) ? reason : `${host}: ${reason}`, { cause });
    } finally {
      clearTimeout(deadline);
      transport.close();
      socket.destroy();
    }
  },
};
