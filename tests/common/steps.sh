# shellcheck shell=bash
# How tests/run runs its steps and reports them. A step is a function step_NAME; NEEDS[NAME] lists what it needs.

# Holds each step's log and the list of results.
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
mkdir "$WORK/logs"
touch "$WORK/results" "$WORK/notes"

# Background jobs ignore Ctrl-C, so it is passed on to them and to what they started.
trap 'trap - INT TERM; stop_tree $(jobs -p); exit 130' INT TERM
stop_tree() {
    local pid children
    for pid in "$@"; do
        mapfile -t children < <(pgrep -P "$pid")
        kill "$pid" 2>/dev/null
        stop_tree "${children[@]}"
    done
}

# If set, a step that cannot run fails.
STRICT=""
# Becomes 1 when a step has failed.
STATUS=0
# The exit code of a step that did not run, and has printed "skipped: WHY".
SKIPPED=77

# lacks NAME: installs NEEDS[NAME]. Succeeds if something is still missing, and names it in LACKING.
lacks() {
    local output
    # shellcheck disable=SC2086 # Each word is a name.
    output=$(tests/install ${NEEDS[$1]:-} 2>&1) && return 1
    echo "$output"
    LACKING="missing: $(sed -n 's/.*missing: //p' <<<"$output" | paste -sd ' ')"
}

attempt() {
    local name=$1
    shift
    if lacks "$name"; then
        # Without the Rust tests a run would say nothing, so they are never skipped.
        [ -z "$STRICT" ] || { echo "FAILED: $name cannot run ($LACKING)" && return 1; }
        [[ $name == build || $name == cargo || $name == scripts ]] || { echo "skipped: $name ($LACKING)" && return $SKIPPED; }
    fi
    "step_$name" "$@"
}

# step NAME [ARGUMENT...]: runs a step, and records its result and time.
step() {
    local name=$1 began=$SECONDS status result=FAILED
    printf '\n==== %s\n' "$*"
    attempt "$@" 2>&1 </dev/null | tee "$WORK/logs/$name"
    status=${PIPESTATUS[0]}
    if [ "$status" = 0 ]; then
        result=passed
    elif [ "$status" = $SKIPPED ] && grep -qa '^skipped: ' "$WORK/logs/$name"; then
        result=skipped
    fi
    printf '%-12s %-8s %5d s\n' "$name" $result $((SECONDS - began)) | tee -a "$WORK/results" | sed 's/^/==== /'
    [ $result != FAILED ] || { STATUS=1 && return 1; }
}

# Runs a command beside the others. Its output is held back until finish_background.
LANES=()
in_background() {
    { "$@"; exit "$STATUS"; } >"$WORK/lane-${#LANES[@]}" 2>&1 &
    LANES+=($!)
}

finish_background() {
    local lane
    for lane in "${!LANES[@]}"; do
        wait "${LANES[$lane]}" || STATUS=1
        cat "$WORK/lane-$lane"
    done
    LANES=()
}

# For a background lane only: the priority cannot be raised again.
at_low_priority() {
    renice -n 5 -p $BASHPID >/dev/null
    "$@"
}

note() { echo "$*" >>"$WORK/notes"; }

# Repeats the failures, then lists times and everything that did not run. Fails if any step did.
summary() {
    local name failed slowest
    failed=$(awk '$2 == "FAILED" { print $1 }' "$WORK/results" | paste -sd ' ')
    for name in $failed; do
        printf '\n==== %s FAILED:\n' "$name"
        grep -aE -B2 -A12 'FAILED|panicked at|^(error|warning)\b|^failed|Error' "$WORK/logs/$name" | tail -n 100
        tail -n 15 "$WORK/logs/$name"
    done
    slowest=$(cat "$WORK"/logs/* | sed -nE 's/^ *PASS \[ *([0-9]+)\.[0-9]+s\] +(\([^)]*\) )?/\1 s  /p' | sort -rn | sed -n 1,10p)
    [ -z "$slowest" ] || printf '\n==== slowest Rust tests\n%s\n' "$slowest"
    printf '\n==== summary\n'
    cat "$WORK/results"
    grep -ahE '^(skipped|left out): ' "$WORK"/logs/* | sort -u
    cat "$WORK/notes"
    if [ "$STATUS" != 0 ]; then
        printf 'failed after %d s: %s\n' $SECONDS "${failed:-a background lane ended early}"
        return 1
    fi
    printf 'no failures, %d s\n' $SECONDS
}
