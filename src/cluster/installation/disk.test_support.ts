import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";

export async function diskWith(files: Readonly<Record<string, string>>): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  for (const [path, text] of Object.entries(files)) {
    await disk.makeDirectory(path.slice(0, path.lastIndexOf("/")));
    await disk.writeFileAtomic(path, new TextEncoder().encode(text));
  }
  return disk;
}

export const unitPath = "/etc/systemd/system/wherry.service";

export const unitFileText = (args = "up", environmentFile = "/etc/default/wherry") =>
  `[Unit]\nDescription=Wherry\n\n[Service]\nEnvironmentFile=-${environmentFile}\nExecStart=/usr/local/bin/wherry ${args}\n`;
