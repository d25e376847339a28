<?php

use Doctrine\ORM\Mapping as ORM;

#[ORM\Entity, ORM\Table(name: 'messages')]
class Message
{
    #[ORM\Id, ORM\Column]
    public int $id;

    #[ORM\Column]
    public string $body;
}
