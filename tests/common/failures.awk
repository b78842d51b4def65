# Reads the logs of failed steps, and names each failure with the first lines of its reason, in about LINES lines in all.
BEGIN { LINES = 36; MAX_REASON = 10; WIDTH = 300 }

# nextest prints each failure twice, so a known title starts its reason again.
function start(title, its_kind) {
    title = step ": " title
    if (!(title in numbers)) { numbers[title] = ++count; titles[count] = title }
    current = numbers[title]; sizes[current] = 0; kind = its_kind; found = 1; has_cause = 0
}

function add(line) { sub(/^[ \t]+/, "", line); reasons[current, ++sizes[current]] = line }

# A log in which no failure was recognised is represented by its end.
function finish_log(    i) {
    if (found || !seen) return
    start("its output ends with", "end")
    for (i = (seen > MAX_REASON ? seen - MAX_REASON + 1 : 1); i <= seen; i++) add(last[i % MAX_REASON])
    is_end[current] = 1
}

FNR == 1 { finish_log(); step = FILENAME; gsub(/^.*\/|\.log$/, "", step); found = seen = 0; kind = "" }
/^[ \t]*$|^ *Caused by:$|^ *note: run with `RUST_BACKTRACE/ { next }
{ last[++seen % MAX_REASON] = $0 }

/^ *(FAIL|TIMEOUT|ABORT|SIG[A-Z]+|FAIL \+ LEAK|LEAK-FAIL) \[/ { start($(NF - 1) " " $NF " (" $1 ")", "nextest"); next }
/^---- .* stdout ----$/ { start($2, "nextest"); next }
/^failures:$/ { kind = ""; next }
/^ *(PASS|SLOW|LEAK|Summary) \[|^ *[Ss]tack backtrace:|^error: (test|could not compile)|^ok |^protocol scripts/ { kind = ""; next }

# A Rust test's reason starts at its first panic or error, if it has one.
kind == "nextest" {
    if (!has_cause && /panicked at|^ *Error: |^ *FAILED /) { has_cause = 1; sizes[current] = 0 }
    if ($1 !~ /^(stdout|stderr|running)$/) add($0)
    next
}

/^FAILED/ { sub(/^FAILED:? */, ""); start($0, "indented"); next }
/^Traceback / { kind = "" }
/^error(\[E[0-9]+\])?: |^[A-Za-z_.]*(Error|Exception): |panicked at/ { start($0, "any"); next }
kind == "indented" && !/^[ \t]/ { kind = "" }
kind != "" { add($0) }

END {
    finish_log()
    for (n = 1; n <= count && n <= LINES; n++) {
        room = int(LINES / count) - 1
        if (room > MAX_REASON) room = MAX_REASON
        skip = is_end[n] && sizes[n] > room ? sizes[n] - room : 0
        print substr(titles[n] (room < 1 ? "  " reasons[n, 1] : ""), 1, WIDTH)
        for (i = 1; i <= room && i <= sizes[n]; i++) print "    " substr(reasons[n, skip + i], 1, WIDTH)
    }
    if (count > LINES) print "and " (count - LINES) " more"
}
