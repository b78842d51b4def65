# shellcheck shell=bash
# How tests/run runs its steps and reports them. A step is a function step_NAME. NEEDS[NAME] lists what it cannot run without,
# and WANTS[NAME] what only some of its tests need.

# Each step's output, kept until the step runs again.
LOGS=target/test-logs
# The state that the jobs of this run share.
WORK=$(mktemp -d)
trap 'stop_tree $(jobs -p); rm -rf "$WORK"' EXIT
mkdir -p "$LOGS" "$WORK"/{running,claimed}
touch "$WORK"/{results,notes,missing}
# Progress goes here, also from background jobs.
exec 3>&1

# Background jobs ignore Ctrl-C, so it is passed on to them and to what they started.
trap 'exit 130' INT TERM
stop_tree() {
    local pid children
    for pid in "$@"; do
        mapfile -t children < <(grep -lsx "PPid:.$pid" /proc/[0-9]*/status | cut -d / -f 3)
        kill "$pid" 2>/dev/null
        stop_tree "${children[@]}"
    done
}

# If set, a step that cannot run fails.
STRICT=""
# If "no", steps run with what the machine has.
INSTALLS=yes
# Becomes 1 when a step has failed.
STATUS=0
# The exit code of a step that did not run, and has printed "skipped: WHY".
SKIPPED=77

# lacks NAME: installs NEEDS[NAME] and WANTS[NAME]. Succeeds if something is still missing, and lists it in MISSING. Nothing is
# installed for a step that could not run anyway.
# shellcheck disable=SC2086 # Each word is a name.
lacks() {
    local output=$WORK/install-$1
    MISSING=""
    [ $INSTALLS = yes ] || return 1
    { tests/install --check ${NEEDS[$1]:-} && tests/install ${NEEDS[$1]:-} ${WANTS[$1]:-}; } 2>&1 | tee "$output" && return 1
    MISSING=$(sed -n '$s/.*missing: //p' "$output" | tee -a "$WORK/missing")
}

# Whether any of the arguments is in MISSING.
is_missing() {
    local name
    for name in "$@"; do [[ " $MISSING " != *" $name "* ]] || return 0; done
    return 1
}

attempt() {
    local name=$1
    shift
    # shellcheck disable=SC2086 # Each word is a name.
    if lacks "$name" && { [ -n "$STRICT" ] || is_missing ${NEEDS[$name]:-}; }; then
        # Without the Rust tests a run would say nothing, so they are never skipped.
        if [[ -n $STRICT || $name =~ ^(build|cargo|quick)$ ]]; then
            echo "FAILED: $name cannot run (missing: $MISSING)" && return 1
        fi
        echo "skipped: $name (missing: $MISSING)" && return $SKIPPED
    fi
    "step_$name" "$@"
}

# step NAME [ARGUMENT...]: runs a step, and records its result and times.
step() {
    local name=$1 log=$LOGS/$1.log status result=FAILED wall user system TIMEFORMAT='%0R %0U %0S'
    printf '==== %s%s\n' "$*" "${IN_BACKGROUND:+ (in the background, see $log)}" >&3
    # In a subshell, so that the CPU time of a job that ends meanwhile is not counted.
    (time attempt "$@" 2>&1 </dev/null 3>&- | tee "$log") 2>"$WORK/running/$name"
    status=$?
    read -r wall user system < <(tail -n 1 "$WORK/running/$name")
    rm "$WORK/running/$name"
    if [ "$status" = 0 ]; then
        result=passed
    elif [ "$status" = $SKIPPED ] && grep -qa '^skipped: ' "$log"; then
        result=skipped
    fi
    printf '%-15s %-8s %5d s %5d s CPU\n' "$name" $result "$wall" $((user + system)) |
        tee -a "$WORK/results" | sed 's/^/==== /' >&3
    [ $result != FAILED ] || { STATUS=1 && return 1; }
}

# Prints the last line of each running step once a minute.
report_progress() {
    local name
    while sleep 60 >/dev/null 2>&1 3>&- && kill -0 $$ 2>/dev/null; do
        for name in "$WORK"/running/*; do
            [ -e "$name" ] || continue
            name=${name##*/}
            printf '.... %d min, %s: %.100s\n' $((SECONDS / 60)) "$name" "$(tail -n 1 "$LOGS/$name.log" | tr -s ' ')"
        done
    done
}

# Runs steps beside the others. Their output goes only to their logs.
JOBS=()
in_background() {
    { IN_BACKGROUND=yes "$@"; exit "$STATUS"; } >/dev/null &
    JOBS+=($!)
}

finish_background() {
    local job
    for job in "${JOBS[@]}"; do wait "$job" || STATUS=1; done
    JOBS=()
}

# Succeeds for the first job that calls it with this name.
claim() { mkdir "$WORK/claimed/$1" 2>/dev/null; }

# For a background job only: the priority cannot be raised again.
at_low_priority() {
    renice -n 5 -p $BASHPID >/dev/null
    "$@"
}

note() { echo "$*" >>"$WORK/notes"; }

# Lists times and everything that did not run. The failures come last, because a CI system may show only the end of the output.
summary() {
    local name result log logs=() failed=() failed_logs=() slowest
    while read -r name result _; do
        logs+=("$LOGS/$name.log")
        [ "$result" != FAILED ] || failed+=("$name") failed_logs+=("$LOGS/$name.log")
    done <"$WORK/results"
    for log in "${failed_logs[@]}"; do
        printf '\n==== from %s\n' "$log"
        grep -aE -B2 -A12 'FAILED|panicked at|^(error|warning)\b|^failed|Error' "$log" | tail -n 100
        tail -n 15 "$log"
    done
    slowest=$(sed -nE 's/^ *PASS \[ *([0-9]+)\.[0-9]+s\] +(\([^)]*\) )?/\1 s  /p' "${logs[@]}" | sort -rn | sed -n 1,10p)
    [ -z "$slowest" ] || printf '\n==== slowest Rust tests\n%s\n' "$slowest"
    printf '\n==== summary (logs are in %s)\n' "$LOGS"
    tee "$LOGS/times" <"$WORK/results"
    grep -ahE '^(skipped|left out): ' "${logs[@]}" | sort -u
    cat "$WORK/notes"
    tr ' ' '\n' <"$WORK/missing" | sort -u | xargs tests/install --advise
    [ "$STATUS" != 0 ] || { printf 'no failures, %d s\n' $SECONDS && return; }
    printf '\n==== failures\n'
    awk -f tests/common/failures.awk "${failed_logs[@]}" </dev/null
    printf 'failed after %d s: %s\n' $SECONDS "${failed[*]:-a background job ended early}"
    return 1
}
