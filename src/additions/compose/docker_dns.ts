/** Notes a reference to Docker's DNS server in a file or a setting. */
import type { Context } from "./context.ts";

export function noteDockerDns({ note }: Context, where: string, content: string | Uint8Array): void {
  if (Buffer.from(content).includes("127.0.0.11"))
    note(
      `${where} refers to Docker's DNS server 127.0.0.11, which pods do not have. Replace it with kube-dns.kube-system, or with the server in the pod's /etc/resolv.conf`,
    );
}
