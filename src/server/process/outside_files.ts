/** The entry point of the hidden `file-helper` command. It imports every module that calls `isolate`. */
import "../../additions/volumes/backup/real/sparse_files.ts";
import "../../additions/volumes/move/real/directory_copier.ts";
import "../../additions/volumes/pool/real/files.ts";
import "../../additions/volumes/restore/real/files.ts";
import "../../env/real/fs/disk.ts";
import "../../env/real/fs/disk_stats.ts";
import "../../env/real/fs/pod_files.ts";
import "../../env/real/fs/volume_directories.ts";

export { serveFileCalls } from "../../env/real/fs/isolation/serve.ts";
