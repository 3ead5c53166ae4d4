#compdef pinfold
# Completion of pinfold for zsh.

_pinfold() {
	local -a choices
	choices=(${(f)"$("${words[1]}" __complete "${(@Q)words[2,CURRENT]}" 2>/dev/null)"})
	if (( $#choices )); then
		choices=("${(@)choices//\\/\\\\}")
		choices=("${(@)choices//:/\\:}")
		choices=("${(@)choices/$'\t'/:}")
		_describe pinfold choices
	else
		_files
	fi
}

if [[ $funcstack[1] == _pinfold ]]; then # zsh has found this file in $fpath
	_pinfold "$@"
else
	compdef _pinfold pinfold
fi
