<?php

require 'Doctrine/ORM/autoload.php';
require 'Symfony/Component/Cache/autoload.php';

use Doctrine\DBAL\DriverManager;
use Doctrine\DBAL\Schema\AbstractAsset;
use Doctrine\ORM\{EntityManager, ORMSetup};
use Doctrine\ORM\Tools\Console\ConsoleRunner;
use Doctrine\ORM\Tools\Console\EntityManagerProvider\SingleManagerProvider;

$config = ORMSetup::createAttributeMetadataConfiguration([__DIR__ . '/src'], true);
// Debian lacks the bundle for Symfony, which turns schema_filter into such a function.
$config->setSchemaAssetsFilter(fn (string|AbstractAsset $asset): bool => preg_match(SETTING, is_string($asset) ? $asset : $asset->getName()) === 1);
$connection = DriverManager::getConnection(['url' => 'postgres://postgres@' . getenv('SERVER') . '/postgres'], $config);
ConsoleRunner::run(new SingleManagerProvider(new EntityManager($connection, $config)));
