/**
 * `bun run public-pair`: two Debian VMs at publicly routable addresses must use WireGuard without a flag. It also
 * measures both tunnels. Requires dist/wherry, root, qemu-system-x86, qemu-utils, debootstrap and openssh-client.
 */
import {
  installPair,
  refusesWithoutProgram,
  startPair,
  switchesExistingPair,
  waitsForHandshake,
} from "./checks/public_pair.ts";

const pair = await startPair("trixie");
try {
  await installPair(pair);
  await refusesWithoutProgram(pair);
  console.log("ok    a join changes nothing if either host lacks wg");
  await waitsForHandshake(pair);
  console.log("ok    the new node gets pods only after its handshake, and their traffic crosses WireGuard");
  await switchesExistingPair(pair);
  console.log("ok    an existing pair keeps VXLAN, and its finding's command switches only after a handshake");
} finally {
  await Promise.all([pair.first.remove(), pair.second.remove()]);
}
