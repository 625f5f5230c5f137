/** Divides a disk's room among the buffers of a node's databases. See "The buffer" in DESIGN.md. */

/** The allowance changes in steps, because each change is a write to the volume. */
const stepKib = 64 * 1024;
const maxKib = 2 * 1024 * 1024;

/** The limit of one buffer, given what it and each of the others use. All figures are in KiB. */
export function allowanceOf(roomKib: number, usedKib: number, othersKib: readonly number[]): number {
  const others = othersKib.reduce((sum, one) => sum + one, 0);
  const shared = (roomKib + usedKib + others) / 2;
  const steps = Math.floor(Math.max(shared - others, shared / (othersKib.length + 1)) / stepKib);
  return Math.min(Math.max(steps, 1) * stepKib, maxKib);
}
