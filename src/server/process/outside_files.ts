/** The entry point of the hidden `file-helper` command. It imports every module that calls `isolate`. */
import "../../data/volumes/backup/real/sparse_files.ts";
import "../../data/volumes/move/real/directory_copier.ts";
import "../../data/volumes/pool/real/files.ts";
import "../../data/volumes/restore/real/files.ts";
import "../../env/real/fs/disk.ts";
import "../../env/real/fs/disk_stats.ts";
import "../../env/real/fs/pod_files.ts";
import "../../env/real/fs/volume_directories.ts";

export { serveFileCalls } from "../../env/real/fs/isolation/serve.ts";
