/* SPDX-License-Identifier: Apache-2.0 */
/* What any plugin costs: the start and the end of a static program. For test/bench/cni. */
int main(void)
{
	return 0;
}
