/** The recipes that need only the repository's packages, under SIGTERM and a takeover. third-party/libraries/recipes.slow.ts has the others. */
import t from 'tap';
import { sized } from '../../support/sizes.js';
import { needsOtherPackages, recipes } from './inventory.js';
import { installProject, testRecipes } from './run-recipe.js';

t.setTimeout(1_200_000);
t.jobs = 4;

const own = recipes.filter((recipe) => !needsOtherPackages(recipe));
testRecipes(t, await installProject(t), own, sized('sample', 'all'));
