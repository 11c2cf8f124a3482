# SPDX-License-Identifier: Apache-2.0
# The page that weftd serves. These files run in the browser; weftd holds them as compressed bytes.
page_files = custom_target('page_files',
	input: ['index.html', 'mark.svg', 'page.css', 'main.js', 'words.js', 'cluster.js',
		'verdict.js', 'cloth.js', 'view.js', 'threads.js', 'trace.js', 'addresses.js',
		'events.js'],
	output: 'page_files.c',
	command: [find_program('embed.py'), '@OUTPUT@', get_option('node_modules'), '@INPUT@'])
