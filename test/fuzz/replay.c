/* SPDX-License-Identifier: Apache-2.0 */
/* Drives a fuzz target without libFuzzer: fuzz_MODULE DIRECTORY VARIANTS
 *
 * The target gets each file of the directory as it is, and then in so many damaged variants. The
 * damage is the same in every run, so a commit always gets the same test. */
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "base/xalloc.h"

enum { INPUT_MAX = 1 << 17 }; /* as in fuzzer.py */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The copy has the exact size, so that the sanitizer sees a read behind its end. */
static void feed(const uint8_t *input, size_t size, struct prng *damage)
{
	uint8_t *copy;

	if (damage && prng_below(damage, 4) == 0)
		size = 1 + prng_below(damage, size);
	copy = xmemdup(input, size);
	for (uint64_t n = damage ? 1 + prng_below(damage, 3) : 0; n > 0; n--) {
		size_t at = prng_below(damage, size);

		copy[at] ^= (uint8_t)(1u << prng_below(damage, 8));
	}
	LLVMFuzzerTestOneInput(copy, size);
	free(copy);
}

static int replay_file(const char *path, long variants)
{
	static uint8_t input[INPUT_MAX];
	FILE *file = fopen(path, "rb");
	struct prng damage;
	size_t size;

	if (!file) {
		perror(path);
		return 1;
	}
	size = fread(input, 1, sizeof(input), file);
	fclose(file);
	fprintf(stderr, "%s\n", path);
	feed(input, size, NULL);
	prng_seed(&damage, 1);
	for (long i = 0; size > 0 && i < variants; i++)
		feed(input, size, &damage);
	return 0;
}

int main(int argc, char **argv)
{
	char pattern[4096];
	glob_t files;
	int failed = 0;

	if (argc != 3) {
		fprintf(stderr, "usage: %s DIRECTORY VARIANTS\n", argv[0]);
		return 2;
	}
	snprintf(pattern, sizeof(pattern), "%s/*", argv[1]);
	if (glob(pattern, 0, NULL, &files) != 0) {
		fprintf(stderr, "%s has no input to replay\n", argv[1]);
		return 1;
	}
	for (size_t i = 0; i < files.gl_pathc; i++)
		failed |= replay_file(files.gl_pathv[i], strtol(argv[2], NULL, 10));
	globfree(&files);
	return failed;
}
