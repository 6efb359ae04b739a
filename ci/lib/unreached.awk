# Reads the text of `llvm-cov show`: the path of a file, and then its lines as "number|count|source".
# Lists the lines and functions with a count of 0 in the directory `out`, and sums up each directory of `measured`.
BEGIN {
    FS = "|"
    parts = split(measured, part, " ")
    printf "" > (out "/lines.txt")
    printf "" > (out "/functions.txt")
}

index($0, root) == 1 {
    file = substr($0, length(root) + 1)
    for (nth = 1; index(file, part[nth]) != 1; nth++);
    name = part[nth]
    next
}

$2 ~ /[0-9]/ {
    source = substr($0, length($1 $2) + 3)
    count("lines")
    if (source ~ /^ *(pub[^ ]* )?(const |async )*fn /) count("functions")
}

END {
    for (nth = 1; nth <= parts; nth++) print_sums(part[nth])
    print_sums("all")
}

function count(unit) {
    total[name, unit]++
    total["all", unit]++
    if ($2 !~ /^ *0$/) {
        reached[name, unit]++
        reached["all", unit]++
    } else {
        print file ($1 + 0) ": " source > (out "/" unit ".txt")
    }
}

function print_sums(name) {
    printf "%-24s %s   %s\n", name, share(name, "lines"), share(name, "functions")
}

function share(name, unit) {
    return sprintf("%5d of %5d %s (%.1f %%)", reached[name, unit], total[name, unit], unit,
        100 * reached[name, unit] / total[name, unit])
}
