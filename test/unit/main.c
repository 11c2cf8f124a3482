/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The main function of every unit-LAYER program.
 *
 *	unit-core --list               prints the name of each test, FILE/TEST
 *	unit-core                      runs all tests
 *	unit-core core/ledger/apply/   runs those whose names begin so
 *
 * The exit status is 0 if the chosen tests passed, 77 if all were skipped, and otherwise a failure.
 *
 * Each test runs in a child process. So a crash ends only that test, no test sees what another
 * left in a static variable, and LeakSanitizer names the test that leaks. A test that is chosen
 * alone runs without a child, where a debugger finds it.
 */
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/check.h"

enum { TESTS_MAX = 4096, TEST_NAME_MAX = 200 };
enum { EXIT_USAGE = 2, EXIT_SKIPPED = 77 };

static struct entry {
	struct test test;
	char file[TEST_NAME_MAX]; /* like core/ledger/apply */
	char name[TEST_NAME_MAX]; /* FILE/TEST */
	bool chosen;
} entries[TESTS_MAX];
static size_t n_entries;

void test_register(struct test test)
{
	static const char top[] = "test/unit/";
	const char *below_top = strstr(test.file, top);
	const char *file = below_top ? below_top + strlen(top) : test.file;
	int stem = (int)(strlen(file) - strlen(".c"));
	struct entry *entry = &entries[n_entries];

	if (n_entries == TESTS_MAX || snprintf(entry->name, TEST_NAME_MAX, "%.*s/%s", stem, file,
					       test.name) >= TEST_NAME_MAX) {
		fprintf(stderr, "%s: too many tests, or too long a name\n", test.name);
		exit(EXIT_USAGE);
	}
	snprintf(entry->file, TEST_NAME_MAX, "%.*s", stem, file);
	entry->test = test;
	n_entries++;
}

void test_skip(const char *reason)
{
	printf("%s\n", reason);
	exit(check_failed() ? EXIT_FAILURE : EXIT_SKIPPED);
}

static int compare_places(const void *left, const void *right)
{
	const struct entry *a = left, *b = right;
	int files = strcmp(a->test.file, b->test.file);

	return files ? files : a->test.line - b->test.line;
}

/* A whole name chooses that test only, even if another name begins with it. */
static bool choose(const char *prefix)
{
	bool found = false;

	for (size_t i = 0; i < n_entries; i++) {
		if (strcmp(entries[i].name, prefix) == 0) {
			entries[i].chosen = true;
			return true;
		}
	}
	for (size_t i = 0; i < n_entries; i++) {
		if (strncmp(entries[i].name, prefix, strlen(prefix)) == 0) {
			entries[i].chosen = true;
			found = true;
		}
	}
	return found;
}

static void check_screen(const struct entry *entry)
{
	static const char *tests_of_file[TESTS_MAX + 1];
	size_t n = 0;

	for (size_t i = 0; i < n_entries; i++)
		if (strcmp(entries[i].file, entry->file) == 0)
			tests_of_file[n++] = entries[i].test.name;
	screen_finish(entry->file, entry->test.name, tests_of_file);
}

/* It ends with exit(), which looks for leaks and writes the coverage. */
static _Noreturn void run_here(const struct entry *entry)
{
	check_begin(entry->test.name);
	entry->test.run();
	check_screen(entry);
	exit(check_passed() ? EXIT_SUCCESS : EXIT_FAILURE);
}

static int run_in_child(const struct entry *entry)
{
	int status;
	pid_t child = fork();

	if (child == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL); /* a test that hangs must not outlive the run */
		run_here(entry);
	}
	if (child < 0 || waitpid(child, &status, 0) != child) {
		perror("cannot start the test");
		return EXIT_FAILURE;
	}
	if (WIFSIGNALED(status)) {
		printf("%s\n", strsignal(WTERMSIG(status)));
		return EXIT_FAILURE;
	}
	return WEXITSTATUS(status);
}

static int run_chosen(void)
{
	size_t n_chosen = 0, passed = 0, failed = 0;

	for (size_t i = 0; i < n_entries; i++)
		n_chosen += entries[i].chosen;
	for (size_t i = 0; i < n_entries; i++) {
		int status;

		if (!entries[i].chosen)
			continue;
		if (n_chosen == 1)
			run_here(&entries[i]);
		status = run_in_child(&entries[i]);
		/* A skipped test has printed its reason, which may have to be the last line. */
		if (status == EXIT_SKIPPED)
			continue;
		printf("%s %s\n", status == EXIT_SUCCESS ? "ok  " : "FAIL", entries[i].name);
		if (status == EXIT_SUCCESS)
			passed++;
		else
			failed++;
	}
	if (passed + failed == 0)
		return EXIT_SKIPPED;
	printf("%zu passed, %zu failed, %zu skipped\n", passed, failed, n_chosen - passed - failed);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}

static int no_such_test(const char *program, const char *prefix)
{
	fprintf(stderr, "no test begins with '%s': run '%s --list' for a list\n", prefix, program);
	return EXIT_USAGE;
}

int main(int argc, char **argv)
{
	setlinebuf(stdout); /* a crash must not lose a line, and a child must not repeat one */
	qsort(entries, n_entries, sizeof(entries[0]), compare_places);
	if (argc == 2 && strcmp(argv[1], "--list") == 0) {
		for (size_t i = 0; i < n_entries; i++)
			puts(entries[i].name);
		return EXIT_SUCCESS;
	}
	if (argc == 1 && !choose(""))
		return no_such_test(argv[0], "");
	for (int i = 1; i < argc; i++)
		if (!choose(argv[i]))
			return no_such_test(argv[0], argv[i]);
	return run_chosen();
}
