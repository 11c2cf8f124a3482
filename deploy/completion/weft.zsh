#compdef weftctl weftd
# SPDX-License-Identifier: Apache-2.0
# Completion of weftctl and weftd in zsh. The programs supply the words: agent/cli/main.c.

local -a offers

if [[ $service == weftctl ]]; then
	offers=(${(f)"$($words[1] --complete "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)"})
elif [[ $PREFIX == -* ]]; then
	offers=(${(f)"$($words[1] --help 2>/dev/null | sed -n 's/^  \(--[a-z0-9-]*\).*/\1/p')"})
else
	offers=(:files)
fi

if [[ $offers[1] == :files ]]; then
	_files
else
	offers=("${(@)offers/$'\t'/:}")
	_describe $service offers
fi
