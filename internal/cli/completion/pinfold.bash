# Completion of pinfold for bash.

_pinfold() {
	local line=${COMP_LINE:0:COMP_POINT} words word
	read -a words <<<"$line" # COMP_WORDS would split --api=nas:9094 into five words
	[[ $line == *[^\\][[:space:]] ]] && words+=("")
	local last=${words[${#words[@]} - 1]}
	local kept=${last%"${last##*[:=]}"} # bash replaces only what follows these characters
	COMPREPLY=()
	while IFS=$'\t' read -r word _; do
		printf -v word %q "${word#"$kept"}" # the name of an item can contain anything
		COMPREPLY+=("$word")
	done < <("${words[0]}" __complete "${words[@]:1}" 2>/dev/null)
}

complete -o default -F _pinfold pinfold
