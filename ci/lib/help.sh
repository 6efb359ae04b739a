# A script sources this file first. If an argument asks for help, the script prints the comment at its top and ends.
if [[ " $* " == *" --help "* || " $* " == *" -h "* ]]; then
    sed -n '2,/^[^#]/s/^# \?//p' "$0"
    # The list of a script that has steps.
    grep -E '^(step |job |# +name +limit)' "$0" | sed -E 's/^(step|# {3}) //; s/^job .*/\n&:/; 1s/^/\n/' || true
    exit
fi
