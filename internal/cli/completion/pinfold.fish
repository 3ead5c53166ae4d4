# Completion of pinfold for fish.

function __pinfold_choices
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l program $words[1]
    set -e words[1]
    set -g __pinfold_found ($program __complete $words "$current" 2>/dev/null)
    set -q __pinfold_found[1]
end

complete -c pinfold -f -n __pinfold_choices -a '$__pinfold_found'
