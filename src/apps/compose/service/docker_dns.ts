/** Warns if a file or a setting refers to Docker's DNS server, which pods do not have. */
import type { ConversionContext } from "./context.ts";

export function warnIfUsesDockerDns({ note }: ConversionContext, where: string, content: string | Uint8Array): void {
  if (Buffer.from(content).includes("127.0.0.11"))
    note`DockerDns: ${where} refers to Docker's DNS server 127.0.0.11, which pods do not have. Replace it with kube-dns.kube-system, or with the server in the container's /etc/resolv.conf`;
}
