# SPDX-License-Identifier: Apache-2.0
# Completion of weftctl and weftd in bash. The programs supply the words: agent/cli/main.c.

_weftctl() {
	local line=${COMP_LINE:0:COMP_POINT} words word
	# Not COMP_WORDS, which is also split at = and :
	read -ra words <<<"$line"
	[[ $line == *[[:blank:]] ]] && words+=("")
	COMPREPLY=()
	while IFS=$'\t' read -r word _; do
		if [[ $word == :files ]]; then
			compopt -o default
		else
			COMPREPLY+=("$word")
		fi
	done < <("$1" --complete "${words[@]:1}" 2>/dev/null)
}

_weftd() {
	local flags
	flags=$("$1" --help 2>/dev/null | sed -n 's/^  \(--[a-z0-9-]*\).*/\1/p')
	COMPREPLY=()
	[[ $2 != -* ]] || mapfile -t COMPREPLY < <(compgen -W "$flags" -- "$2")
}

complete -F _weftctl weftctl
complete -o default -F _weftd weftd
