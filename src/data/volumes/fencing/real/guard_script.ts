/**
 * The fencing guard freezes pods whose volume lease has expired, so that another node can take over the volume. If the
 * guard dies or cannot freeze such a pod, the watchdog is no longer fed and resets the host. The guard is a bash script
 * because bash needs a tenth of the memory of a Bun process.
 *
 * The script's only argument is a directory with the following files.
 *
 * Wherry writes `orders`. The first line is "1 SEQUENCE ACTION WATCHDOG":
 * - 1 is the format's version.
 * - SEQUENCE increases with each write.
 * - ACTION is "run" or "exit".
 * - WATCHDOG is the device's path, or "none".
 *
 * Each further line describes one pod, as "UNTIL POD EPOCHS CGROUP CGROUP":
 * - UNTIL is "kill", "thaw", or the host uptime at which to freeze the pod (in hundredths of a second).
 * - POD and EPOCHS identify the pod and its volumes. Wherry reads them back after a restart, and the guard ignores
 *   them.
 * - The two CGROUPs are the pod's directory under Docker's cgroupfs driver and under its systemd driver.
 *
 * The guard writes `status`, as "SEQUENCE RESULT". RESULT is one of:
 * - "ok": the orders are in effect.
 * - "pending": the guard did not feed the watchdog, and will try again. Either a pod is not frozen yet, or checking the
 *   pods took a second or more, so a lease may have expired unnoticed.
 * - "no-watchdog CAUSE": the watchdog cannot be opened. CAUSE is the shell's error message. The message is also in the
 *   file `error`, but Wherry cannot rely on that file, because each attempt to open the watchdog empties it.
 *
 * The guard writes its PID to `pid`. It exits if it finds another PID there, because a new guard has then replaced it.
 */
export const guardScript = `# Wherry's fencing guard. It freezes pods whose volume lease has expired.
cd "$1" || exit 1
shopt -s globstar nullglob
opened=none cause= reported= terminated=
trap 'terminated=1' TERM INT
trap '' HUP PIPE
echo $$ >pid
# A pipe that never has data, so that read can wait without starting a process.
exec 4<> <(:)

read_clock() {
  IFS='. ' read -r seconds hundredths _ </proc/uptime && now=$((seconds * 100 + 10#$hundredths))
}

# Succeeds if every process in the cgroup is frozen.
freeze() {
  if [[ -e $1/freezer.state ]]; then
    echo FROZEN >"$1/freezer.state" && read -r state <"$1/freezer.state" && [[ $state == FROZEN ]]
  else
    echo 1 >"$1/cgroup.freeze" || return 1
    while read -r state; do [[ $state == 'frozen 1' ]] && return 0; done <"$1/cgroup.events"
    return 1
  fi
}

thaw() {
  if [[ -e $1/freezer.state ]]; then
    read -r state <"$1/freezer.self_freezing" && [[ $state == 1 ]] && echo THAWED >"$1/freezer.state"
  else
    read -r state <"$1/cgroup.freeze" && [[ $state == 1 ]] && echo 0 >"$1/cgroup.freeze"
  fi
}

# Frozen processes cannot fork, so none is missed. With cgroups v1, they exit only when they are thawed.
kill_all() {
  freeze "$1" || return 1
  for file in "$1"/**/cgroup.procs; do
    while read -r pid; do ((pid > 1)) && kill -KILL "$pid"; done <"$file"
  done
  thaw "$1"
  return 0
}

# The character V tells the driver that this close is deliberate.
close_watchdog() {
  [[ $opened == none ]] || { printf V >&3; exec 3>&-; }
  opened=none
}

feed_watchdog() {
  [[ $opened == "$watchdog" ]] || close_watchdog
  [[ $watchdog == none ]] && return 0
  if [[ $opened == none ]]; then
    [[ -e $watchdog ]] || { cause='it no longer exists'; return 1; }
    { exec 3>>"$watchdog"; } 2>error || { read -r cause <error; return 1; }
    opened=$watchdog
  fi
  printf . >&3
}

apply_orders() {
  read -r version sequence action watchdog && [[ $version == 1 ]] || return 1
  result=ok
  while read -r until _ _ cgroupfs systemd; do
    for cgroup in "$cgroupfs" "$systemd"; do
      [[ -d $cgroup ]] || continue
      if [[ $until == thaw ]]; then thaw "$cgroup"
      elif [[ $until == kill ]]; then kill_all "$cgroup" || result=pending
      elif [[ -z $stopping ]] && ((now < until)); then thaw "$cgroup"
      else freeze "$cgroup" || result=pending
      fi
    done
  done
  return 0
}

while read -r owner <pid && [[ $owner == "$$" ]]; do
  stopping=$terminated
  if read_clock && apply_orders <orders; then
    began=$now
    # After a slow pass, a lease that was valid at its start may have expired.
    if [[ $result == ok ]] && read_clock && ((now - began < 100)); then
      feed_watchdog
      if [[ $action == exit || -n $stopping ]]; then
        close_watchdog
        [[ $action == exit ]] && echo "$sequence ok" >status
        exit 0
      fi
    else
      result=pending
    fi
    [[ $action == exit || $opened == "$watchdog" ]] || result="no-watchdog $cause"
    [[ $reported == "$sequence $result" ]] || { echo "$sequence $result" >status && reported="$sequence $result"; }
  fi
  read -r -t 0.25 -u 4
done
`;
